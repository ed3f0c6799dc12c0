# What the module asks of AWS, with the schema of the real provider and invented results. Each run starts the provider, so one run checks many things.

mock_provider "aws" {
  mock_data "aws_partition" {
    defaults = { partition = "aws" }
  }
  mock_data "aws_region" {
    defaults = { region = "eu-central-1" }
  }
  mock_data "aws_ssm_parameter" {
    defaults = { insecure_value = "ami-0123456789abcdef0" }
  }
  # The provider checks the form of these values where other resources use them.
  mock_resource "aws_iam_instance_profile" {
    defaults = { arn = "arn:aws:iam::123456789012:instance-profile/node" }
  }
  mock_resource "aws_autoscaling_group" {
    defaults = { service_linked_role_arn = "arn:aws:iam::123456789012:role/aws-service-role/autoscaling.amazonaws.com/AWSServiceRoleForAutoScaling" }
  }
  mock_resource "aws_launch_template" {
    defaults = { id = "lt-0123456789abcdef0", latest_version = 1 }
  }
  mock_resource "aws_lb" {
    defaults = { arn = "arn:aws:elasticloadbalancing:eu-central-1:123456789012:loadbalancer/net/prod/1" }
  }
  mock_resource "aws_lb_target_group" {
    defaults = { arn = "arn:aws:elasticloadbalancing:eu-central-1:123456789012:targetgroup/prod/1" }
  }
}

variables {
  name            = "prod"
  vpc_id          = "vpc-0123456789abcdef0"
  subnets         = { "eu-central-1a" = "subnet-a", "eu-central-1b" = "subnet-b", "eu-central-1c" = "subnet-c" }
  package_url     = "s3://packages.example.com/clawd/clawd-1.2.3.x86_64.rpm"
  package_sha256  = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"
  certificate_arn = "arn:aws:acm:eu-central-1:123456789012:certificate/1"
  credentials = {
    gossip_key = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
    admin_key  = "ock_57e3a2cd58c28964_EufiaN0eH4DAr47JbrqCNRhJIMc1HLdn0tc_fC4f345"
    peer_ca    = "-----BEGIN CERTIFICATE-----\n"
    peers = { for slot in ["eu-central-1a-0", "eu-central-1b-0", "eu-central-1c-0"] : slot => {
      certificate = "-----BEGIN CERTIFICATE-----\n${slot}"
      key         = "-----BEGIN PRIVATE KEY-----\n${slot}"
    } }
  }
  api_cidrs = ["10.0.0.0/8"]
}

run "defaults" {
  command = apply

  override_data {
    target = data.aws_subnet.node["eu-central-1a"]
    values = { cidr_block = "10.0.1.0/24" }
  }
  override_data {
    target = data.aws_subnet.node["eu-central-1b"]
    values = { cidr_block = "10.0.2.0/24" }
  }
  override_data {
    target = data.aws_subnet.node["eu-central-1c"]
    values = { cidr_block = "10.0.3.0/24" }
  }

  assert {
    condition     = aws_launch_template.node.instance_type == "t3.medium"
    error_message = "The default instance type is the t3.medium that clawd cost assumes."
  }
  assert {
    condition     = aws_launch_template.node.credit_specification[0].cpu_credits == "unlimited"
    error_message = "What happens when credits end has to be said."
  }
  assert {
    condition     = aws_launch_template.node.metadata_options[0].http_tokens == "required" && aws_launch_template.node.metadata_options[0].http_put_response_hop_limit == 1
    error_message = "Instance metadata by token only (IMDSv2), one hop."
  }
  assert {
    condition     = aws_launch_template.node.block_device_mappings[0].ebs[0].encrypted == "true" && aws_launch_template.node.block_device_mappings[0].ebs[0].volume_type == "gp3"
    error_message = "The root volume is encrypted gp3."
  }
  assert {
    condition     = aws_launch_template.node.network_interfaces[0].associate_public_ip_address == "false"
    error_message = "Nodes have no public addresses."
  }
  assert {
    condition     = aws_launch_template.node.image_id == "ami-0123456789abcdef0" && endswith(data.aws_ssm_parameter.image[0].name, "al2023-ami-kernel-default-x86_64")
    error_message = "The default image is Amazon Linux 2023, by its ID: AWS does not skip matching instances otherwise."
  }
  assert {
    condition     = length(aws_ebs_volume.data) == 3 && toset([for v in aws_ebs_volume.data : v.availability_zone]) == toset(keys(var.subnets))
    error_message = "Every zone has one data volume."
  }
  assert {
    condition     = alltrue([for v in aws_ebs_volume.data : v.encrypted && v.type == "gp3" && v.iops == 3000 && v.throughput == 125 && v.final_snapshot])
    error_message = "Data volumes are encrypted gp3, and leave a snapshot."
  }
  assert {
    condition     = alltrue([for slot, v in aws_ebs_volume.data : v.tags["clawd-cluster"] == "prod" && v.tags["clawd-slot"] == slot && startswith(slot, v.availability_zone)])
    error_message = "Nodes find their volumes by tag, and their certificates by the volume's slot."
  }
  assert {
    condition     = alltrue([for t in aws_launch_template.node.tag_specifications : !contains(keys(t.tags), "clawd-cluster") if t.resource_type == "volume"])
    error_message = "A root volume must not look like a data volume."
  }
  assert {
    condition     = aws_autoscaling_group.nodes.min_size == 3 && aws_autoscaling_group.nodes.max_size == 3 && length(aws_autoscaling_group.nodes.vpc_zone_identifier) == 3
    error_message = "Three nodes in three zones."
  }
  assert {
    condition     = aws_autoscaling_group.nodes.availability_zone_distribution[0].capacity_distribution_strategy == "balanced-only"
    error_message = "A node must start where its volume is."
  }
  assert {
    condition     = contains(aws_autoscaling_group.nodes.suspended_processes, "AZRebalance")
    error_message = "Nobody may start a node in another zone before one has left its volume."
  }
  assert {
    condition     = aws_autoscaling_group.nodes.instance_refresh[0].preferences[0].min_healthy_percentage == 66 && aws_autoscaling_group.nodes.instance_refresh[0].preferences[0].max_healthy_percentage == 100
    error_message = "Nodes are replaced one at a time, the old one first: a volume has one owner."
  }
  assert {
    condition     = aws_autoscaling_group.nodes.instance_maintenance_policy[0].max_healthy_percentage == 100
    error_message = "An unhealthy node goes before its replacement comes."
  }
  assert {
    condition = { for h in aws_autoscaling_group.nodes.initial_lifecycle_hook : h.name => [h.lifecycle_transition, h.default_result] } == {
      ready   = ["autoscaling:EC2_INSTANCE_LAUNCHING", "ABANDON"]
      drained = ["autoscaling:EC2_INSTANCE_TERMINATING", "CONTINUE"]
    }
    error_message = "One hook waits until a node is ready, one until it has drained."
  }
  assert {
    condition     = contains([for t in aws_autoscaling_group.nodes.tag : "${t.key}=${t.value}" if t.propagate_at_launch], "clawd-cluster=prod")
    error_message = "Nodes find each other by tag."
  }
  assert {
    condition     = length(aws_autoscaling_policy.requests) == 0
    error_message = "Nobody asked for scaling."
  }
  assert {
    condition     = output.edge == null && length(aws_vpc_security_group_ingress_rule.edge_to_nodes) + length(aws_cloudwatch_metric_alarm.busy) == 0
    error_message = "Edge nodes are optional."
  }
  assert {
    condition = { for name, r in aws_vpc_security_group_ingress_rule.between_nodes : name => "${r.ip_protocol}/${r.from_port}-${r.to_port}" } == {
      rows = "tcp/8081-8081", gossip-tcp = "tcp/7946-7946", gossip-udp = "udp/7946-7946"
    }
    error_message = "Nodes exchange rows on 8081 and gossip on 7946."
  }
  assert {
    condition     = alltrue([for r in aws_vpc_security_group_ingress_rule.between_nodes : r.cidr_ipv4 == null])
    error_message = "Between nodes means by security group."
  }
  assert {
    condition     = length(aws_vpc_security_group_ingress_rule.api_cidr) == 1 && aws_vpc_security_group_ingress_rule.api_cidr["10.0.0.0/8"].from_port == 443
    error_message = "Callers come from where api_cidrs says, and nowhere else."
  }
  assert {
    condition     = keys(aws_vpc_security_group_egress_rule.https) == ["0.0.0.0/0"] && aws_vpc_security_group_egress_rule.https["0.0.0.0/0"].to_port == 443
    error_message = "Nodes speak HTTPS to the outside and nothing else."
  }
  assert {
    condition     = aws_lb.api.internal && aws_lb.api.load_balancer_type == "network" && aws_lb.api.enable_cross_zone_load_balancing
    error_message = "An internal network load balancer over all zones."
  }
  assert {
    condition     = aws_lb_target_group.api.health_check[0].path == "/readyz" && aws_lb_target_group.api.health_check[0].protocol == "HTTP"
    error_message = "Traffic goes to ready nodes."
  }
  assert {
    condition     = tonumber(aws_lb_target_group.api.deregistration_delay) >= 30
    error_message = "Open calls are finished before a node goes."
  }
  assert {
    condition     = aws_lb_listener.api.port == 443 && aws_lb_listener.api.protocol == "TLS" && strcontains(aws_lb_listener.api.ssl_policy, "TLS13")
    error_message = "The load balancer speaks TLS."
  }
  assert {
    condition     = aws_lb_target_group.api.protocol == "TCP" && module.user_data.config.tls == "off"
    error_message = "The certificate is the load balancer's: the last hop stays in the VPC."
  }
  assert {
    condition     = !strcontains(aws_iam_role_policy.node.policy, "\"Action\":\"*\"") && !strcontains(aws_iam_role_policy.node.policy, ":*\"]")
    error_message = "No action is a wildcard."
  }
  assert {
    condition     = [for s in jsondecode(aws_iam_role_policy.node.policy).Statement : s.Resource if s.Sid == "ReadSecrets"][0] == [for name in ["admin-key", "gossip-key", "peer-ca", "peers/*/certificate", "peers/*/key"] : "arn:aws:ssm:*:*:parameter/clawd/prod/${name}"]
    error_message = "A node reads its own secrets only."
  }
  assert {
    condition     = [for s in jsondecode(aws_iam_role_policy.node.policy).Statement : s.Condition.StringEquals["aws:ResourceTag/clawd-cluster"] if s.Sid == "ClaimVolume"] == ["prod"]
    error_message = "A node attaches its own cluster's volumes only."
  }
  assert {
    condition     = join(" ", sort([for s in jsondecode(aws_iam_role_policy.node.policy).Statement : s.Sid if s.Resource == "*"])) == "FindPeersAndVolumes PublishLoad"
    error_message = "Only what AWS cannot bound by resource is unbounded."
  }
  assert {
    condition     = [for s in jsondecode(aws_iam_role_policy.node.policy).Statement : s.Resource if s.Sid == "FetchPackage"] == ["arn:aws:s3:::packages.example.com/clawd/clawd-1.2.3.x86_64.rpm"]
    error_message = "A package on S3 is readable, nothing beside it."
  }
  assert {
    condition = { for s in jsondecode(aws_iam_role_policy.node.policy).Statement : s.Resource => "${s.Action} ${s.Condition.NotIpAddress["aws:Ec2InstanceSourcePrivateIPv4"]}" if s.Effect == "Deny" } == {
      "arn:aws:ssm:*:*:parameter/clawd/prod/peers/eu-central-1a-*" = "ssm:GetParameter* 10.0.1.0/24"
      "arn:aws:ssm:*:*:parameter/clawd/prod/peers/eu-central-1b-*" = "ssm:GetParameter* 10.0.2.0/24"
      "arn:aws:ssm:*:*:parameter/clawd/prod/peers/eu-central-1c-*" = "ssm:GetParameter* 10.0.3.0/24"
    }
    error_message = "The key of a data volume is for instances in the subnet of its zone."
  }
  assert {
    condition = { for file, p in aws_ssm_parameter.credential : file => p.name } == {
      "gossip.key"               = "/clawd/prod/gossip-key"
      "admin.key"                = "/clawd/prod/admin-key"
      "peer-ca.crt"              = "/clawd/prod/peer-ca"
      "eu-central-1a-0/peer.crt" = "/clawd/prod/peers/eu-central-1a-0/certificate"
      "eu-central-1a-0/peer.key" = "/clawd/prod/peers/eu-central-1a-0/key"
      "eu-central-1b-0/peer.crt" = "/clawd/prod/peers/eu-central-1b-0/certificate"
      "eu-central-1b-0/peer.key" = "/clawd/prod/peers/eu-central-1b-0/key"
      "eu-central-1c-0/peer.crt" = "/clawd/prod/peers/eu-central-1c-0/certificate"
      "eu-central-1c-0/peer.key" = "/clawd/prod/peers/eu-central-1c-0/key"
    }
    error_message = "Keys and certificates have parameters: those of a node one for each data volume."
  }
  assert {
    condition     = alltrue([for p in aws_ssm_parameter.credential : p.type == "SecureString" && p.value_wo == null && p.value_wo_version == 1])
    error_message = "They are written, and kept nowhere."
  }
  assert {
    condition     = !strcontains(module.user_data.text, "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=") && !strcontains(module.user_data.text, "ock_57e3a2cd58c28964") && !strcontains(module.user_data.text, "-----BEGIN")
    error_message = "None may be in user data."
  }
  assert {
    condition = { for setting, path in module.user_data.config : setting => path if endswith(setting, "_file") } == {
      gossip_key_file = "/run/clawd-aws/gossip.key"
      admin_key_file  = "/run/clawd-aws/admin.key"
      peer_ca_file    = "/run/clawd-aws/peer-ca.crt"
      peer_cert_file  = "/run/clawd-aws/peer.crt"
      peer_key_file   = "/run/clawd-aws/peer.key"
    }
    error_message = "clawd is told to use each."
  }
  assert {
    condition     = !module.user_data.config.insecure && strcontains(module.user_data.text, "peer.key=/clawd/prod/peers/{slot}/key")
    error_message = "Nothing is open, and a node fetches the certificate of its volume's slot."
  }
  assert {
    condition     = one([for q in aws_cloudwatch_metric_alarm.cpu_credits[0].metric_query : q.expression if q.id == "low"]) == "IF(credits < 60 AND busy > 20, 1, 0)" && aws_cloudwatch_metric_alarm.cpu_surplus[0].metric_name == "CPUSurplusCreditsCharged"
    error_message = "Credits are watched."
  }
  assert {
    condition     = aws_cloudwatch_metric_alarm.none_healthy.treat_missing_data == "breaching"
    error_message = "No data on healthy nodes is no good news."
  }
  assert {
    condition     = strcontains(output.try, "/v1/agents/demo/consume") && startswith(output.url, "https://") && strcontains(output.try, "Authorization: Bearer") && strcontains(output.next, "clawd key create --role metrics")
    error_message = "The outputs tell how to call it."
  }
}

# This run is the first with gateways, because an override applies only to a new resource.
run "edge_nodes" {
  command = apply
  variables {
    edge                    = { max = 20, settings = { edge_grace = "5m" } }
    cpu_credits             = "standard"
    gateways                = { envoy = 8083, redis = 6379, sidecar = 8088 }
    settings                = { default_policy = "50/1m", sidecar_model = ["openai=https://models.example.com"] }
    backup                  = { to = "s3://backups/clawd/" }
    restore                 = { from = "s3://old/clawd/prod-20261201T120000Z.tar.gz" }
    pools                   = []
    metrics_security_groups = { monitoring = "sg-0123456789abcdef0" }
    create_parameters       = false
  }
  override_resource {
    target = aws_lb_target_group.gateway["envoy"]
    values = { arn = "arn:aws:elasticloadbalancing:eu-central-1:123456789012:targetgroup/envoy/1" }
  }
  override_resource {
    target = aws_lb_target_group.gateway["redis"]
    values = { arn = "arn:aws:elasticloadbalancing:eu-central-1:123456789012:targetgroup/redis/1" }
  }
  override_resource {
    target = aws_lb_target_group.gateway["sidecar"]
    values = { arn = "arn:aws:elasticloadbalancing:eu-central-1:123456789012:targetgroup/sidecar/1" }
  }

  assert {
    condition     = !strcontains(module.user_data.text, "edge_grace") && !strcontains(module.user_data.text, "/edge/") && !contains(keys(module.user_data.config), "role") && length(aws_ebs_volume.data) == 3
    error_message = "Edge nodes must not change the full nodes, which would be replaced."
  }
  assert {
    condition     = toset([for arn in aws_autoscaling_group.edge[0].target_group_arns : split("/", arn)[1]]) == toset(["prod", "envoy", "redis"]) && length(aws_autoscaling_group.nodes.target_group_arns) == 4
    error_message = "Edge nodes share the API, Envoy and Redis with the full nodes, which alone serve the sidecar."
  }
  assert {
    condition     = setsubtract(keys(module.user_data.config), keys(module.edge_user_data[0].config)) == toset(["backup_interval", "backup_retention", "backup_to", "restore_from", "restore_max_age", "sidecar_addr", "sidecar_model"])
    error_message = "An edge node has all settings except those that it refuses."
  }
  assert {
    condition     = module.edge_user_data[0].config.role == "edge" && module.edge_user_data[0].config.edge_grace == "5m" && module.edge_user_data[0].config.join == module.user_data.config.join
    error_message = "An edge node has its role and its own settings, and joins the full nodes."
  }
  assert {
    condition     = contains([for t in aws_autoscaling_group.edge[0].tag : "${t.key}=${t.value}"], "clawd-role=edge") && one([for t in aws_launch_template.edge[0].tag_specifications : t.tags["clawd-role"] if t.resource_type == "instance"]) == "edge"
    error_message = "No node may try to join an edge node."
  }
  assert {
    condition     = !anytrue([for f in yamldecode(module.edge_user_data[0].text).write_files : can(regex("(?m)^[^#\\n]*(-volume|umount|publish-load|apply-limits)", f.content))]) && strcontains(module.edge_user_data[0].text, "GROUP='prod-edge'")
    error_message = "An edge node uses no volume, and answers the hooks of its own group."
  }
  assert {
    condition     = aws_autoscaling_policy.edge_cpu[0].target_tracking_configuration[0].target_value == 50 && aws_autoscaling_group.edge[0].min_size == 2 && aws_autoscaling_group.edge[0].max_size == 20 && aws_launch_template.edge[0].credit_specification[0].cpu_credits == "unlimited"
    error_message = "The group follows its CPU load, which credits must not cap."
  }
  assert {
    condition     = aws_autoscaling_group.edge[0].health_check_type == "EC2" && aws_autoscaling_group.edge[0].instance_refresh[0].preferences[0].min_healthy_percentage == 100
    error_message = "An edge node that is cut off stays, and an upgrade keeps the capacity."
  }
  assert {
    condition = alltrue([for rules in [aws_vpc_security_group_ingress_rule.load_balancer_to_edge, aws_vpc_security_group_egress_rule.load_balancer_to_edge] :
      toset([for r in rules : r.from_port]) == toset([6379, 8080, 8083])
    ]) && keys(aws_vpc_security_group_ingress_rule.edge_metrics) == ["monitoring"]
    error_message = "The load balancer and Prometheus reach the listeners of an edge node."
  }
  assert {
    condition = alltrue([for rules in [aws_vpc_security_group_ingress_rule.edge_to_nodes, aws_vpc_security_group_egress_rule.edge_to_nodes] :
      toset([for r in rules : "${r.ip_protocol}/${r.from_port}"]) == toset(["tcp/7946", "tcp/8081"])
    ])
    error_message = "An edge node reaches the gossip and peer ports of the full nodes by TCP."
  }
  assert {
    condition     = [for s in jsondecode(aws_iam_role_policy.edge[0].policy).Statement : "${s.Effect} ${s.Sid}"] == ["Allow FindFullNodes", "Allow ReadSecrets", "Deny KeepCertificatesOfFullNodes", "Allow AnswerHooks", "Allow FetchPackage"]
    error_message = "An edge node has no access to volumes, backups or the certificates of full nodes."
  }
  assert {
    condition     = jsondecode(aws_iam_role_policy.edge[0].policy).Statement[1].Resource == [for name in ["admin-key", "edge/certificate", "edge/key", "gossip-key", "peer-ca"] : "arn:aws:ssm:*:*:parameter/clawd/prod/${name}"]
    error_message = "An edge node reads its own secrets only."
  }
  assert {
    condition     = output.parameters["edge/peer.key"] == "/clawd/prod/edge/key" && strcontains(aws_iam_role_policy.node.policy, "KeepCertificateOfEdgeNodes")
    error_message = "The edge nodes share one certificate, which full nodes cannot read."
  }
  assert {
    condition     = { for role, alarm in aws_cloudwatch_metric_alarm.busy : alarm.dimensions.AutoScalingGroupName => alarm.threshold } == { prod = 80, prod-edge = 75 }
    error_message = "An alarm reports each group that runs out of CPU."
  }
}

run "tls_own_key_gateways_and_backups" {
  command = apply
  variables {
    kms_key_arn = "arn:aws:kms:eu-central-1:123456789012:key/0a1b"
    api_host    = "clawd.example.com"
    gateways    = { envoy = 8083 }
    backup      = { to = "s3://backups/clawd/" }
    restore     = { from = "s3://old/clawd/prod-20261201T120000Z.tar.gz" }
    pools       = []
    prune       = true
    node_tls    = true
    credentials = {
      gossip_key = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
      admin_key  = "ock_57e3a2cd58c28964_EufiaN0eH4DAr47JbrqCNRhJIMc1HLdn0tc_fC4f345"
      peer_ca    = "-----BEGIN CERTIFICATE-----\n"
      peers = { for slot in ["eu-central-1a-0", "eu-central-1b-0", "eu-central-1c-0"] : slot => {
        certificate = "-----BEGIN CERTIFICATE-----\n${slot}"
        key         = "-----BEGIN PRIVATE KEY-----\n${slot}"
      } }
      server = { certificate = "-----BEGIN CERTIFICATE-----\n", key = "-----BEGIN PRIVATE KEY-----\n" }
    }
  }

  assert {
    condition     = aws_lb_target_group.api.protocol == "TLS" && aws_lb_target_group.api.health_check[0].protocol == "HTTPS"
    error_message = "The load balancer speaks TLS with the nodes, and asks for their health by it."
  }
  assert {
    condition     = module.user_data.config.tls_cert_file == "/run/clawd-aws/server.crt" && module.user_data.config.tls_key_file == "/run/clawd-aws/server.key" && !contains(keys(module.user_data.config), "tls")
    error_message = "Nodes have their certificate."
  }
  assert {
    condition     = aws_ssm_parameter.credential["server.key"].name == "/clawd/prod/server/key" && strcontains(module.user_data.text, "API='https://127.0.0.1:8080'")
    error_message = "Scripts on the node follow, and the key has its parameter."
  }
  assert {
    condition     = [for s in jsondecode(aws_iam_role_policy.node.policy).Statement : s.Condition.Bool["kms:GrantIsForAWSResource"] if s.Sid == "LetVolumesUseKey"] == ["true"]
    error_message = "A node attaches its encrypted volume, for which EC2 needs a grant of the key."
  }
  assert {
    condition     = strcontains(output.try, "https://clawd.example.com/") && strcontains(output.next, "CLAWD_ADDR=https://clawd.example.com ")
    error_message = "The outputs use the name in the certificate."
  }
  assert {
    condition     = module.user_data.config.envoy_addr == "0.0.0.0:8083" && aws_lb_listener.gateway["envoy"].protocol == "TLS" && keys(aws_vpc_security_group_ingress_rule.gateway_caller) == ["envoy from 10.0.0.0/8"]
    error_message = "A gateway has the callers and the TLS of the API."
  }
  assert {
    condition = { for s in jsondecode(aws_iam_role_policy.node.policy).Statement : s.Sid => s.Resource if strcontains(s.Sid, "Backup") } == {
      FindBackups  = "arn:aws:s3:::backups"
      WriteBackups = "arn:aws:s3:::backups/clawd/prod-*"
      ReadBackup   = "arn:aws:s3:::old/clawd/prod-20261201T120000Z.tar.gz"
    }
    error_message = "A node writes only the backups of its cluster, and reads only the one to restore."
  }
  assert {
    condition     = module.user_data.config.restore_from == var.restore.from && module.user_data.config.backup_interval == "1h"
    error_message = "The nodes have the settings for backups."
  }
  assert {
    condition     = output.limits == jsonencode({ pools = [] }) && startswith(aws_ssm_parameter.limits[0].value, "--prune=true ")
    error_message = "An empty list is managed, and a missing one is not."
  }
}

run "tls_passed_through" {
  command = plan
  variables {
    node_tls          = true
    certificate_arn   = null
    create_parameters = false
  }

  assert {
    condition     = aws_lb_listener.api.port == 443 && aws_lb_listener.api.protocol == "TCP" && aws_lb_listener.api.certificate_arn == null && aws_lb_target_group.api.protocol == "TCP"
    error_message = "Without a certificate of its own the load balancer passes TLS on."
  }
  assert {
    condition     = startswith(output.url, "https://") && length(aws_ssm_parameter.credential) == 0 && output.parameters["server.crt"] == "/clawd/prod/server/certificate"
    error_message = "Parameters that are somebody else's are told, and not made."
  }
}

run "trial" {
  command = plan
  variables {
    insecure        = true
    certificate_arn = null
    edge            = { max = 4, instance_type = "c7i.large" }
  }

  assert {
    condition     = module.edge_user_data[0].config.insecure && aws_launch_template.edge[0].instance_type == "c7i.large" && length(aws_launch_template.edge[0].credit_specification) == 0
    error_message = "Edge nodes of a trial need no certificate, and can have their own instance type."
  }
  assert {
    condition     = aws_lb_listener.api.port == 80 && aws_lb_listener.api.protocol == "TCP" && startswith(output.url, "http://") && module.user_data.config.insecure
    error_message = "Plain HTTP inside, for who asks for it."
  }
  assert {
    condition     = keys(aws_ssm_parameter.credential) == ["gossip.key"] && aws_vpc_security_group_ingress_rule.api_cidr["10.0.0.0/8"].to_port == 80
    error_message = "Only gossip has a key; the rule follows the listener."
  }
}

run "a_trial_accepts_its_own_host_name" {
  command = plan
  variables {
    insecure        = true
    certificate_arn = null
    api_host        = "clawd.example.com"
  }

  assert {
    condition     = join(" ", module.user_data.config.allowed_hosts) == "clawd.example.com"
    error_message = "A node without API keys would answer the call of the output try with 403."
  }
}

run "providers_on_other_ports" {
  command = plan
  variables {
    gateway = {
      providers = { azure = "/llm/azure", ollama = "/llm/ollama", own = "/llm/own" }
      urls      = { azure = "https://azure.example.com", ollama = "http://10.0.0.7:11434/v1", own = "http://models.example.com" }
    }
  }

  assert {
    condition     = toset([for rule in aws_vpc_security_group_egress_rule.provider : rule.to_port]) == toset([80, 11434])
    error_message = "Nodes reach the port of each provider."
  }
}

run "a_secret_between_nodes" {
  command = plan
  variables {
    authentication      = "secret"
    credentials_version = 7
    credentials = {
      gossip_key  = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
      admin_key   = "ock_57e3a2cd58c28964_EufiaN0eH4DAr47JbrqCNRhJIMc1HLdn0tc_fC4f345"
      peer_secret = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
    }
  }

  assert {
    condition     = keys(aws_ssm_parameter.credential) == ["admin.key", "gossip.key", "peer.secret"] && module.user_data.config.peer_secret_file == "/run/clawd-aws/peer.secret"
    error_message = "One secret for all."
  }
  assert {
    condition     = alltrue([for p in aws_ssm_parameter.credential : p.value_wo_version == 7])
    error_message = "A raised version writes them anew."
  }
}

run "scaling_on_arm_with_own_parameters" {
  command = plan
  variables {
    instance_type            = "m7g.large"
    architecture             = "arm64"
    image_id                 = "resolve:ssm:/images/clawd"
    credentials              = {}
    parameter_prefix         = "/shared/clawd"
    size                     = { min = 3, max = 7 }
    target_requests_per_node = 2000
    create_parameters        = false
  }

  assert {
    condition     = length(aws_ebs_volume.data) == 9
    error_message = "Seven nodes in three zones are at most three in one: each of these needs a volume."
  }
  assert {
    condition     = aws_autoscaling_policy.requests[0].target_tracking_configuration[0].target_value == 2000 && aws_autoscaling_policy.requests[0].target_tracking_configuration[0].customized_metric_specification[0].metric_name == "RequestsPerSecond"
    error_message = "Scaling follows the requests per node."
  }
  assert {
    condition     = length(aws_launch_template.node.credit_specification) == 0 && length(aws_cloudwatch_metric_alarm.cpu_credits) == 0
    error_message = "There are no credits to speak of."
  }
  assert {
    condition     = length(aws_ssm_parameter.credential) == 0 && strcontains(module.user_data.text, "gossip.key=/shared/clawd/gossip-key")
    error_message = "Existing parameters are read, not made."
  }
  assert {
    condition     = data.aws_ssm_parameter.image[0].name == "/images/clawd" && aws_launch_template.node.image_id == "ami-0123456789abcdef0"
    error_message = "Terraform resolves an image that a parameter names."
  }
}

run "company_gateway" {
  command = apply

  variables {
    api_host = "llm.example.com"
    gateway  = { providers = { openai = "/llm/openai", azure = "/llm/azure" }, urls = { azure = "https://azure.example.com" }, members_only = true, cidrs = ["192.0.2.0/24"] }
  }

  assert {
    condition     = aws_lb_listener.gateway["sidecar"].port == 443 && output.gateway_url == "https://llm.example.com" && output.url == "https://llm.example.com:8443"
    error_message = "People use port 443, and the API has a port of its own."
  }
  assert {
    condition     = aws_vpc_security_group_ingress_rule.gateway_caller["sidecar from 192.0.2.0/24"].from_port == 443 && length(aws_vpc_security_group_ingress_rule.api_cidr) == 1
    error_message = "The callers of the gateway do not reach the API."
  }
  assert {
    condition     = module.user_data.config.sidecar_addr == "0.0.0.0:${aws_lb_target_group.gateway["sidecar"].port}" && strcontains(module.user_data.text, "provider-openai.key=/llm/openai") && strcontains(aws_iam_role_policy.node.policy, "parameter/llm/openai")
    error_message = "A node fetches the provider's key, and listens where the load balancer calls."
  }
  assert {
    condition     = join(" ", module.user_data.config.sidecar_model) == "azure=https://azure.example.com openai" && module.user_data.config.sidecar_members_only
    error_message = "The node gets the URL of a provider, and accepts only members."
  }
  assert {
    condition     = aws_lb_target_group.gateway["sidecar"].health_check[0].port == "traffic-port"
    error_message = "An instance without the gateway must get no calls."
  }
  assert {
    condition     = aws_lb_target_group.gateway["sidecar"].deregistration_delay == "540" && !aws_lb_target_group.gateway["sidecar"].target_health_state[0].enable_unhealthy_connection_termination
    error_message = "The load balancer must not cut the calls of a node that stops."
  }
}
