# A gateway that is replaced has these times, counted from the moment at which the load balancer begins to deregister it:
#   120 s  No new connections arrive any more. The node stops, and closes each connection after its call.
#   480 s  The node cuts off the remaining calls.
#   540 s  The load balancer has drained the instance, which then releases its volume.
#   800 s  The new instance gives up waiting for the volume; its launch hook allows 900 s, and is extended once clawd runs.

locals {
  provider_secrets = { for name, parameter in try(var.gateway.providers, {}) : "provider-${name}.key" => parameter }

  gateway_settings = merge([for gateway in var.gateway[*] : {
    gateway               = true
    advertise_sidecar     = gateway.url
    sidecar_addr          = "0.0.0.0:${gateway.port}"
    sidecar_contact       = gateway.contact
    sidecar_model         = [for name in keys(gateway.providers) : try("${name}=${gateway.urls[name]}", name)]
    sidecar_members_only  = gateway.members_only
    sidecar_credential    = [for name in keys(gateway.providers) : "${name}=file:${local.run_dir}/provider-${name}.key"]
    sidecar_drain_timeout = "6m"
  }]...)

  # The scripts count their patience in tries of 5 s.
  gateway_files = [for unit, tries in { lifecycle = 24, prepare = 160 } : {
    path        = "/etc/systemd/system/clawd-${unit}.service.d/gateway.conf"
    permissions = "0644"
    content     = "[Service]\nEnvironment=PATIENCE=${tries}\n"
  } if var.gateway != null]
}
