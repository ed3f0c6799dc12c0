# The listeners of the sidecar, Redis, Envoy and HTTP gateways. Each has the same port on the load balancer as on the nodes, and the callers and the TLS
# of the API. A company's gateway is the sidecar on port 443 of the load balancer.

locals {
  # Has the one key sidecar if the cluster is a company's gateway, and is empty otherwise.
  company = { for gateway in var.gateway[*] : "sidecar" => merge(gateway, { port = 8088, url = "https://${local.host}" }) }

  gateways      = merge(var.gateways, { for name, gateway in local.company : name => gateway.port })
  gateway_ports = merge(var.gateways, { for name in keys(local.company) : name => 443 })

  gateway_has_probe = var.gateway != null && try(tobool(var.settings.sidecar_self_service), true) != false

  gateway_callers = merge([for gateway, port in local.gateway_ports : merge(
    { for cidr in setunion(var.api_cidrs, gateway == "sidecar" ? flatten(var.gateway[*].cidrs) : []) : "${gateway} from ${cidr}" => { port = port, cidr = cidr, group = null } },
    { for name, group in var.api_security_groups : "${gateway} from ${name}" => { port = port, cidr = null, group = group } },
  )]...)
}

resource "aws_vpc_security_group_ingress_rule" "gateway_caller" {
  for_each = local.gateway_callers

  security_group_id            = aws_security_group.load_balancer.id
  description                  = each.key
  cidr_ipv4                    = each.value.cidr
  referenced_security_group_id = each.value.group
  ip_protocol                  = "tcp"
  from_port                    = each.value.port
  to_port                      = each.value.port
  tags                         = local.tags

  # The API must have left port 443.
  depends_on = [aws_vpc_security_group_ingress_rule.api_cidr, aws_vpc_security_group_ingress_rule.api_group]
}

resource "aws_vpc_security_group_egress_rule" "gateway" {
  for_each = local.gateways

  security_group_id            = aws_security_group.load_balancer.id
  description                  = "${each.key} to the nodes"
  referenced_security_group_id = aws_security_group.node.id
  ip_protocol                  = "tcp"
  from_port                    = each.value
  to_port                      = each.value
  tags                         = local.tags
}

resource "aws_vpc_security_group_ingress_rule" "gateway" {
  for_each = local.gateways

  security_group_id            = aws_security_group.node.id
  description                  = "${each.key} from the load balancer"
  referenced_security_group_id = aws_security_group.load_balancer.id
  ip_protocol                  = "tcp"
  from_port                    = each.value
  to_port                      = each.value
  tags                         = local.tags
}

resource "aws_lb_target_group" "gateway" {
  for_each = local.gateways

  name_prefix            = "clawd-"
  port                   = each.value
  protocol               = aws_lb_target_group.api.protocol
  target_type            = "instance"
  vpc_id                 = var.vpc_id
  preserve_client_ip     = tostring(var.preserve_client_ip)
  deregistration_delay   = contains(keys(local.company), each.key) ? "540" : "30" # see ../user-data/gateway.tf
  connection_termination = true
  tags                   = merge(local.tags, { Name = "${var.name}-${each.key}" })

  # A node that stops is unhealthy, but still answers its open calls.
  dynamic "target_health_state" {
    for_each = setintersection(keys(local.company), [each.key])
    content {
      enable_unhealthy_connection_termination = false
      unhealthy_draining_interval             = 540
    }
  }

  # When the gateway is added, old instances do not listen on its port, and must get no calls. Auto Scaling replaces unhealthy instances in small
  # batches, and waits for each launch, so the cluster stays up. The other listeners have no /readyz.
  health_check {
    protocol            = var.node_tls ? "HTTPS" : "HTTP"
    path                = "/readyz"
    port                = each.key == "sidecar" && local.gateway_has_probe ? "traffic-port" : local.api_port
    matcher             = "200"
    interval            = 10
    timeout             = 5
    healthy_threshold   = 2
    unhealthy_threshold = 3
  }

  lifecycle {
    create_before_destroy = true
  }
}

resource "aws_lb_listener" "gateway" {
  for_each = local.gateways

  load_balancer_arn = aws_lb.api.arn
  port              = local.gateway_ports[each.key]
  protocol          = var.certificate_arn == null ? "TCP" : "TLS"
  certificate_arn   = var.certificate_arn
  ssl_policy        = var.certificate_arn == null ? null : local.ssl_policy
  alpn_policy       = var.certificate_arn != null && each.key == "envoy" ? "HTTP2Preferred" : null # gRPC needs HTTP/2
  tags              = local.tags

  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.gateway[each.key].arn
  }

  depends_on = [aws_lb_listener.api]
}
