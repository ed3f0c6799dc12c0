# User data is built as a value and encoded, not pasted together: whatever the inputs are, it is one valid YAML document.

locals {
  data_dir = "/var/lib/clawd"
  lib      = "/usr/local/lib/clawd"
  run_dir  = "/run/clawd-aws"

  # What clawd.yaml says when nobody asks for more. Addresses are the instance's own; 0.0.0.0 is advertised as its private one.
  defaults = merge({
    cluster       = var.name
    data_dir      = local.data_dir
    http_addr     = "0.0.0.0:8080"
    peer_addr     = "0.0.0.0:8081"
    gossip_addr   = "0.0.0.0:7946"
    insecure      = var.insecure
    log_format    = "json"
    drain_timeout = "30s"
    # The instances that carry the cluster's tag; clawd asks EC2 with the instance's role, again while it is alone.
    join = ["aws:tag=clawd-cluster:${var.name},tag=clawd-role:node,port=${local.gossip_port}"]
    # A balancer in front speaks TLS, unless the node has a certificate of its own.
    tls = contains(keys(var.secrets), "server.crt") ? null : "off"
  }, { for setting, file in local.files_of_settings : setting => "${local.run_dir}/${file}" if contains(keys(var.secrets), file) })
  # Secrets of these names are what clawd is told to use; it reads certificates and keys again when the files change.
  files_of_settings = {
    gossip_key_file  = "gossip.key"
    admin_key_file   = "admin.key"
    peer_secret_file = "peer.secret"
    peer_ca_file     = "peer-ca.crt"
    peer_cert_file   = "peer.crt"
    peer_key_file    = "peer.key"
    tls_cert_file    = "server.crt"
    tls_key_file     = "server.key"
  }
  gossip_port = try(element(split(":", var.settings.gossip_addr), -1), "7946")
  scheme      = try(local.config.tls_cert_file, "") == "" ? "http" : "https"

  # An edge node refuses to start with a sidecar or backups.
  config = {
    for setting, value in merge(local.defaults, local.gateway_settings, var.settings, var.edge ? { role = "edge" } : {}) : setting => value
    if value != null && !(var.edge && can(regex("^(gateway$|(sidecar|backup|restore)_)", setting)))
  }

  environment = {
    CLUSTER            = var.name
    GROUP              = var.group
    DATA_DIR           = local.data_dir
    API                = "${local.scheme}://127.0.0.1:${element(split(":", local.config.http_addr), -1)}"
    LAUNCH_HOOK        = var.launch_hook
    TERMINATE_HOOK     = var.terminate_hook
    SERVER_CERTIFICATE = try(local.config.tls_cert_file, "")
    LIMITS_PARAMETER   = var.limits_parameter == null ? "" : var.limits_parameter
    SECRETS            = join("\n", [for file, parameter in merge(var.secrets, local.provider_secrets) : "${file}=${parameter}"])
  }

  # Any change to a file of the full nodes replaces their instances. An edge node therefore has its own prepare, and loses the line that unmounts.
  scripts = var.edge ? {
    fetch-secrets   = file("${path.module}/files/fetch-secrets")
    install-package = file("${path.module}/files/install-package")
    lifecycle       = replace(file("${path.module}/files/lifecycle"), "/(?m)^umount .*\\n/", "")
    prepare         = file("${path.module}/files/prepare-edge")
    } : {
    for script in ["apply-limits", "claim-volume", "fetch-secrets", "grow-volume", "install-package", "lifecycle", "mount-volume", "prepare", "publish-load"] :
    script => file("${path.module}/files/${script}")
  }

  # Secrets are files in memory that root and clawd's group may read: not credentials of the unit, which systemd copies once, so that a certificate
  # that is replaced would need a restart.
  drop_in = <<-EOT
    [Unit]
    Requires=clawd-prepare.service
    After=clawd-prepare.service
    RequiresMountsFor=${local.data_dir}
    ${var.limits_parameter == null ? "" : "Wants=clawd-limits.service"}
  EOT

  # The unit stays active, so a restart of clawd does not need AWS.
  prepare = <<-EOT
    [Unit]
    Description=${var.edge ? "Secrets" : "Volume and secrets"} for clawd
    Wants=network-online.target
    After=network-online.target
    Before=clawd.service

    [Service]
    Type=oneshot
    RemainAfterExit=yes
    ExecStart=${local.lib}/prepare
  EOT

  lifecycle = <<-EOT
    [Unit]
    Description=Lifecycle of this instance in its autoscaling group
    Wants=network-online.target
    After=network-online.target

    [Service]
    EnvironmentFile=/etc/clawd/aws.env
    ExecStart=${local.lib}/lifecycle
    Restart=on-failure
    RestartSec=5

    [Install]
    WantedBy=multi-user.target
  EOT

  # Each job is a service clawd-NAME with a timer.
  jobs = { for name, job in {
    load    = { does = "Publish the requests per second of clawd", command = "publish-load", every = "60", spread = "0" }
    secrets = { does = "Fetch the secrets of clawd", command = "fetch-secrets", every = "15min", spread = "5min" }
    volume  = { does = "Extend the file system of clawd", command = "grow-volume ${local.data_dir}", every = "5min", spread = "0" }
    limits  = { does = "Apply the policies, pools and prices of clawd", command = "apply-limits", every = "4min", spread = "1min" }
  } : name => job if var.edge ? name == "secrets" : name != "limits" || var.limits_parameter != null }

  job_units = merge([for name, job in local.jobs : {
    "clawd-${name}.service" = <<-EOT
      [Unit]
      Description=${job.does}
      After=${name == "limits" ? "clawd.service" : "clawd-prepare.service"}

      [Service]
      Type=oneshot
      TimeoutStartSec=5min
      ExecStart=${local.lib}/${job.command}
    EOT

    "clawd-${name}.timer" = <<-EOT
      [Unit]
      Description=${job.does}

      [Timer]
      OnActiveSec=${job.every}
      OnUnitActiveSec=${job.every}
      RandomizedDelaySec=${job.spread}
      AccuracySec=1

      [Install]
      WantedBy=timers.target
    EOT
  }]...)

  files = concat(
    [for script, content in local.scripts : { path = "${local.lib}/${script}", permissions = "0755", content = content }],
    [
      { path = "${local.lib}/aws.sh", permissions = "0644", content = file("${path.module}/files/aws.sh") },
      { path = "/etc/clawd/aws.env", permissions = "0644", content = join("", [for k, v in local.environment : "${k}='${v}'\n"]) },
      { path = "/etc/clawd/clawd.yaml", permissions = "0644", content = yamlencode(local.config) },
      { path = "/etc/systemd/system/clawd.service.d/aws.conf", permissions = "0644", content = local.drop_in },
      { path = "/etc/systemd/system/clawd-prepare.service", permissions = "0644", content = local.prepare },
      { path = "/etc/systemd/system/clawd-lifecycle.service", permissions = "0644", content = local.lifecycle },
      { path = "/usr/bin/clawd-local", permissions = "0755", content = file("${path.module}/files/clawd-local") },
    ],
    [for name, unit in local.job_units : { path = "/etc/systemd/system/${name}", permissions = "0644", content = unit }],
    local.gateway_files,
  )

  cloud_config = {
    package_update = false
    write_files    = [for f in local.files : merge(f, { owner = "root:root" })]
    runcmd = [
      ["${local.lib}/install-package", var.package_url, var.package_sha256],
      ["systemctl", "daemon-reload"],
      concat(["systemctl", "enable", "--now", "clawd-lifecycle.service"], [for name in keys(local.jobs) : "clawd-${name}.timer"]),
      ["systemctl", "enable", "--now", "clawd.service"],
    ]
  }
}
