"""What deploy-test wants of rendered files: check_deploy.py DIRECTORY. Writes the configuration found in them beside them."""

import json
import pathlib
import sys

import yaml


def chart(work: pathlib.Path, name: str, kinds: set[str], replicas: int) -> None:
    docs = [doc for doc in yaml.safe_load_all((work / f"{name}.yaml").read_text()) if doc]
    by_kind = {doc["kind"]: doc for doc in docs}
    assert set(by_kind) == kinds, f"{name}: rendered {sorted(by_kind)}, not {sorted(kinds)}"
    (work / f"{name}.clawd.yaml").write_text(next(doc["data"]["clawd.yaml"] for doc in docs if "clawd.yaml" in doc.get("data", {})))

    labels = {"app.kubernetes.io/name": "clawd", "app.kubernetes.io/instance": "prod"}
    peers = next(doc for doc in docs if doc["metadata"]["name"] == "prod-peers")
    assert peers["spec"]["clusterIP"] == "None" and peers["spec"]["publishNotReadyAddresses"], "peers must find each other early"
    stateful = by_kind["StatefulSet"]["spec"]
    assert stateful["replicas"] == replicas and stateful["serviceName"] == "prod-peers" and stateful["podManagementPolicy"] == "Parallel"
    assert stateful["selector"]["matchLabels"] == labels == stateful["template"]["metadata"]["labels"]
    pod = stateful["template"]["spec"]
    container = pod["containers"][0]
    assert pod["securityContext"]["runAsNonRoot"] and container["securityContext"]["readOnlyRootFilesystem"]
    assert container["readinessProbe"]["httpGet"]["path"] == "/readyz" and container["livenessProbe"]["httpGet"]["path"] == "/livez"
    assert by_kind["PodDisruptionBudget"]["spec"]["maxUnavailable"] == 1
    secure = "tls_cert_file" in (work / f"{name}.clawd.yaml").read_text()
    for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
        assert container[probe]["httpGet"].get("scheme", "HTTP") == ("HTTPS" if secure else "HTTP"), f"{name}: {probe} and the listener differ"
        timeout = 9 if (name, probe) == ("shared", "livenessProbe") else 5
        assert container[probe].get("timeoutSeconds") == timeout, f"{name}: {probe} does not wait {timeout} s for a busy node"
    advertised = [entry["value"] for entry in container["env"] if entry["name"].startswith("CLAWD_ADVERTISE_")]
    assert len(advertised) == 3 and all(value.startswith("[$(POD_IP)]:") for value in advertised), f"{name}: IPv6 needs brackets: {advertised}"
    mounted = {mount["name"] for mount in container["volumeMounts"]}
    assert mounted - {"data"} == {volume["name"] for volume in pod["volumes"]}, f"{name}: volumes and mounts differ"
    between = by_kind["NetworkPolicy"]["spec"]["ingress"][0]
    assert between["from"] == [{"podSelector": {"matchLabels": labels}}], "only nodes speak to nodes"


def watching(work: pathlib.Path, name: str) -> None:
    """The rules and dashboards in the chart are those of the repository."""
    docs = [doc for doc in yaml.safe_load_all((work / f"{name}.yaml").read_text()) if doc]
    rules = next(doc for doc in docs if doc["kind"] == "PrometheusRule")
    assert rules["spec"] == yaml.safe_load(pathlib.Path("deploy/prometheus/clawd.rules.yml").read_text()), "the chart has other rules"
    shown = {file: json.loads(text) for doc in docs if doc["kind"] == "ConfigMap" for file, text in doc["data"].items() if file.endswith(".json")}
    there = {path.name: json.loads(path.read_text()) for path in pathlib.Path("deploy/grafana/dashboards").glob("*.json")}
    assert shown == there and len(there) == 5, f"the chart has other dashboards: {sorted(shown)}"


def certificates(work: pathlib.Path, name: str) -> None:
    """Each pod has the certificate of its own name, and Prometheus a key and TLS."""
    docs = [doc for doc in yaml.safe_load_all((work / f"{name}.yaml").read_text()) if doc]
    container = next(doc for doc in docs if doc["kind"] == "StatefulSet")["spec"]["template"]["spec"]["containers"][0]
    environment = {entry["name"]: entry.get("value") for entry in container["env"]}
    assert environment["CLAWD_PEER_CERT_FILE"] == "/peer/peer.crt" and environment["CLAWD_PEER_KEY_FILE"] == "/peer/peer.key"
    own = {mount["mountPath"]: mount["subPathExpr"] for mount in container["volumeMounts"] if mount["name"] == "peer"}
    assert own == {"/peer/peer.crt": "$(CLAWD_NAME).crt", "/peer/peer.key": "$(CLAWD_NAME).key"}, f"a pod sees more than its own key: {own}"
    volumes = {volume["name"]: volume for volume in next(doc for doc in docs if doc["kind"] == "StatefulSet")["spec"]["template"]["spec"]["volumes"]}
    assert {item["key"] for item in volumes["secrets"]["secret"]["items"]} == {"gossip.key", "admin.key", "ca.crt"}
    [endpoint] = next(doc for doc in docs if doc["kind"] == "ServiceMonitor")["spec"]["endpoints"]
    assert endpoint["scheme"] == "https" and endpoint["authorization"]["credentials"] == {"name": "m", "key": "key"}
    assert endpoint["relabelings"][0]["replacement"] == "clawd-prod", "the alerts do not select this job"
    scrapers = next(doc for doc in docs if doc["kind"] == "NetworkPolicy")["spec"]["ingress"][-1]
    assert "namespaceSelector" in scrapers["from"][0] and scrapers["ports"] == [{"port": 8080, "protocol": "TCP"}], "Prometheus cannot reach the nodes"


def gateways(work: pathlib.Path, name: str, ports: dict[str, int]) -> None:
    """Configuration, pod, service and network policy have the ports of these gateways, and of no other."""
    docs = {doc["kind"]: doc for doc in yaml.safe_load_all((work / f"{name}.yaml").read_text()) if doc and doc["metadata"]["name"] == "prod"}
    ports = {"http": 8080, **ports}
    config = yaml.safe_load(docs["ConfigMap"]["data"]["clawd.yaml"])
    listeners = {key: value for key, value in config.items() if key.endswith("_addr") and key not in ("peer_addr", "gossip_addr")}
    assert listeners == {f"{gateway}_addr": f"0.0.0.0:{port}" for gateway, port in ports.items()}, f"{name}: listens at {listeners}"
    of_pod = {port["name"]: port["containerPort"] for port in docs["StatefulSet"]["spec"]["template"]["spec"]["containers"][0]["ports"]}
    served = {port["port"]: of_pod[port["targetPort"]] for port in docs["Service"]["spec"]["ports"]}
    assert served == {port: port for port in ports.values()}, f"{name}: the service has {served}"
    rules = docs["NetworkPolicy"]["spec"]["ingress"][1:]
    assert {port["port"] for rule in rules for port in rule["ports"]} == set(served), f"{name}: the network policy has other ports"
    if len(ports) > 1:  # the example of the sidecar
        everybody = {port["port"] for rule in rules if {"podSelector": {}} in rule["from"] for port in rule["ports"]}
        assert everybody == set(served) - {8080}, f"{name}: agents reach {everybody}"


def scaling(work: pathlib.Path) -> None:
    """Another number of replicas changes nothing in a pod, so the pods that stay are not restarted."""
    templates = []
    for name in ("plain", "scaled"):
        docs = [doc for doc in yaml.safe_load_all((work / f"{name}.yaml").read_text()) if doc]
        templates.append(next(doc for doc in docs if doc["kind"] == "StatefulSet")["spec"]["template"])
    assert templates[0] == templates[1], "a change of replicas restarts all pods"


def compose(work: pathlib.Path, path: pathlib.Path) -> None:
    services = yaml.safe_load(path.read_text())["services"]
    assert {"a", "b", "c", "prometheus", "grafana"} == set(services)
    for name, service in services.items():
        assert all(port.startswith("127.0.0.1:") for port in service["ports"]), f"{name} is open to others"
        for volume in service["volumes"]:
            source = volume.split(":")[0]
            assert not source.startswith(".") or (path.parent / source).exists(), f"{name}: {source} is not there"
    environment = {**services["b"]["environment"], "CLAWD_DATA_DIR": "/data"}
    (work / "compose.env").write_text("\n".join(f"{key}={value}" for key, value in environment.items()))


work = pathlib.Path(sys.argv[1])
core = {"ConfigMap", "Service", "StatefulSet", "PodDisruptionBudget", "NetworkPolicy"}
chart(work, "plain", core, 3)
chart(work, "shared", core, 3)
chart(work, "full", core | {"ServiceMonitor", "PrometheusRule"}, 5)
chart(work, "gateways", core, 3)
gateways(work, "plain", {})
gateways(work, "gateways", {"sidecar": 8088, "redis": 6379, "check": 8090, "envoy": 8083})
watching(work, "full")
certificates(work, "full")
scaling(work)
trial_hosts = yaml.safe_load((work / "plain.clawd.yaml").read_text()).get("allowed_hosts")
assert trial_hosts == ["prod.default", "prod-edge.default"], f"a trial refuses the names of its services: it allows {trial_hosts}"
compose(work, pathlib.Path("deploy/compose/compose.yaml"))
