# The listeners of the sidecar, Redis, Envoy and HTTP gateways. Each has the same port on the load balancer as on the nodes, and the callers and the TLS
# of the API.

locals {
  gateway_callers = merge([for gateway, port in var.gateways : merge(
    { for cidr in var.api_cidrs : "${gateway} from ${cidr}" => { port = port, cidr = cidr, group = null } },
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
}

resource "aws_vpc_security_group_egress_rule" "gateway" {
  for_each = var.gateways

  security_group_id            = aws_security_group.load_balancer.id
  description                  = "${each.key} to the nodes"
  referenced_security_group_id = aws_security_group.node.id
  ip_protocol                  = "tcp"
  from_port                    = each.value
  to_port                      = each.value
  tags                         = local.tags
}

resource "aws_vpc_security_group_ingress_rule" "gateway" {
  for_each = var.gateways

  security_group_id            = aws_security_group.node.id
  description                  = "${each.key} from the load balancer"
  referenced_security_group_id = aws_security_group.load_balancer.id
  ip_protocol                  = "tcp"
  from_port                    = each.value
  to_port                      = each.value
  tags                         = local.tags
}

resource "aws_lb_target_group" "gateway" {
  for_each = var.gateways

  name_prefix            = "clawd-"
  port                   = each.value
  protocol               = aws_lb_target_group.api.protocol
  target_type            = "instance"
  vpc_id                 = var.vpc_id
  preserve_client_ip     = "true"
  deregistration_delay   = "30"
  connection_termination = true
  tags                   = merge(local.tags, { Name = "${var.name}-${each.key}" })

  health_check {
    protocol            = var.node_tls ? "HTTPS" : "HTTP"
    path                = "/readyz"
    port                = local.api_port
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
  for_each = var.gateways

  load_balancer_arn = aws_lb.api.arn
  port              = each.value
  protocol          = var.certificate_arn == null ? "TCP" : "TLS"
  certificate_arn   = var.certificate_arn
  ssl_policy        = var.certificate_arn == null ? null : local.ssl_policy
  alpn_policy       = var.certificate_arn != null && each.key == "envoy" ? "HTTP2Preferred" : null # gRPC needs HTTP/2
  tags              = local.tags

  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.gateway[each.key].arn
  }
}
