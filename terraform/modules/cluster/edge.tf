# Edge nodes: a second group without data volumes, which follows its CPU load. It joins the target groups of the full nodes, so callers notice neither
# its start nor its removal, and the load balancer keeps checking the full nodes. Nothing here changes the launch template of the full nodes.

locals {
  edge_count = var.edge == null ? 0 : 1
  edge_name  = "${var.name}-edge"
  edge_type  = coalesce(try(var.edge.instance_type, null), var.instance_type)

  # An edge node refuses the listener of the sidecar.
  edge_gateways = { for gateway, port in var.gateways : gateway => port if gateway != "sidecar" }
  edge_ports    = { for name, port in merge(local.edge_gateways, { api = local.api_port }) : name => port if var.edge != null }
  # An edge node opens all connections itself, and sends no UDP.
  edge_to_nodes = { for name, to in local.node_ports : name => to.port if var.edge != null && to.protocol == "tcp" }

  # All edge nodes share one certificate, because they have no identity that lasts.
  edge_certificate = { for file, part in { "peer.crt" = "certificate", "peer.key" = "key" } : file => "${local.prefix}/edge/${part}" if var.edge != null && local.certificates }
  edge_secrets     = merge(var.secrets, local.credentials, local.edge_certificate)

  edge_statements = concat(
    [
      {
        Sid      = "FindFullNodes"
        Effect   = "Allow"
        Action   = ["ec2:DescribeInstances", "autoscaling:DescribeAutoScalingInstances"] # the second tells when the node is drained
        Resource = "*"                                                                   # these actions accept no narrower one
      },
      {
        Sid      = "ReadSecrets"
        Effect   = "Allow"
        Action   = "ssm:GetParameter"
        Resource = [for name in sort(distinct(values(local.edge_secrets))) : "${local.arn}:ssm:*:*:parameter${name}"]
      },
      # AWS's policy for Session Manager allows every parameter.
      {
        Sid      = "KeepCertificatesOfFullNodes"
        Effect   = "Deny"
        Action   = "ssm:GetParameter*"
        Resource = "${local.arn}:ssm:*:*:parameter${local.prefix}/peers/*"
      },
      {
        Sid      = "AnswerHooks"
        Effect   = "Allow"
        Action   = ["autoscaling:CompleteLifecycleAction", "autoscaling:RecordLifecycleActionHeartbeat"]
        Resource = "${local.arn}:autoscaling:*:*:autoScalingGroup:*:autoScalingGroupName/${local.edge_name}"
      },
    ],
    var.gateway == null ? [] : [{
      Sid      = "KeepKeysOfProviders"
      Effect   = "Deny"
      Action   = "ssm:GetParameter*"
      Resource = [for name in local.provider_keys : "${local.arn}:ssm:*:*:parameter${name}"]
    }],
    var.kms_key_arn == null ? [] : [{ Sid = "DecryptSecrets", Effect = "Allow", Action = "kms:Decrypt", Resource = var.kms_key_arn }],
    [for statement in local.statements : statement if statement.Sid == "FetchPackage"],
  )
}

module "edge_user_data" {
  source = "../user-data"
  count  = local.edge_count

  name           = var.name
  group          = local.edge_name
  edge           = true
  package_url    = var.package_url
  package_sha256 = var.package_sha256
  secrets        = local.edge_secrets
  settings       = merge(local.settings, var.edge.settings)
  insecure       = var.insecure
  launch_hook    = local.hooks.ready
  terminate_hook = local.hooks.drained
}

resource "aws_iam_role" "edge" {
  count = local.edge_count

  name_prefix          = "${local.edge_name}-"
  description          = "Edge nodes of the clawd cluster ${var.name}"
  permissions_boundary = var.permissions_boundary
  assume_role_policy   = local.assume_role_policy
  tags                 = local.tags
}

resource "aws_iam_role_policy" "edge" {
  count = local.edge_count

  name_prefix = "edge-"
  role        = aws_iam_role.edge[0].name
  policy      = jsonencode({ Version = "2012-10-17", Statement = local.edge_statements })
}

resource "aws_iam_role_policy_attachment" "edge_session_manager" {
  count = var.session_manager ? local.edge_count : 0

  role       = aws_iam_role.edge[0].name
  policy_arn = aws_iam_role_policy_attachment.session_manager[0].policy_arn
}

resource "aws_iam_instance_profile" "edge" {
  count = local.edge_count

  name_prefix = "${local.edge_name}-"
  role        = aws_iam_role.edge[0].name
  tags        = local.tags
}

resource "aws_security_group" "edge" {
  count = local.edge_count

  name_prefix = "${local.edge_name}-"
  description = "Edge nodes of the clawd cluster ${var.name}"
  vpc_id      = var.vpc_id
  tags        = merge(local.tags, { Name = local.edge_name })

  lifecycle {
    create_before_destroy = true
  }
}

resource "aws_vpc_security_group_egress_rule" "load_balancer_to_edge" {
  for_each = local.edge_ports

  security_group_id            = aws_security_group.load_balancer.id
  description                  = "${each.key} to the edge nodes"
  referenced_security_group_id = aws_security_group.edge[0].id
  ip_protocol                  = "tcp"
  from_port                    = each.value
  to_port                      = each.value
  tags                         = local.tags
}

resource "aws_vpc_security_group_ingress_rule" "load_balancer_to_edge" {
  for_each = local.edge_ports

  security_group_id            = aws_security_group.edge[0].id
  description                  = "${each.key} from the load balancer"
  referenced_security_group_id = aws_security_group.load_balancer.id
  ip_protocol                  = "tcp"
  from_port                    = each.value
  to_port                      = each.value
  tags                         = local.tags
}

resource "aws_vpc_security_group_egress_rule" "edge_to_nodes" {
  for_each = local.edge_to_nodes

  security_group_id            = aws_security_group.edge[0].id
  description                  = "${each.key} to the full nodes"
  referenced_security_group_id = aws_security_group.node.id
  ip_protocol                  = "tcp"
  from_port                    = each.value
  to_port                      = each.value
  tags                         = local.tags
}

resource "aws_vpc_security_group_ingress_rule" "edge_to_nodes" {
  for_each = local.edge_to_nodes

  security_group_id            = aws_security_group.node.id
  description                  = "${each.key} from the edge nodes"
  referenced_security_group_id = aws_security_group.edge[0].id
  ip_protocol                  = "tcp"
  from_port                    = each.value
  to_port                      = each.value
  tags                         = local.tags
}

resource "aws_vpc_security_group_ingress_rule" "edge_metrics" {
  for_each = { for name, group in var.metrics_security_groups : name => group if var.edge != null }

  security_group_id            = aws_security_group.edge[0].id
  description                  = "Metrics to ${each.key}"
  referenced_security_group_id = each.value
  ip_protocol                  = "tcp"
  from_port                    = local.api_port
  to_port                      = local.api_port
  tags                         = local.tags
}

resource "aws_vpc_security_group_egress_rule" "edge_https" {
  for_each = toset(var.edge == null ? [] : var.egress_cidrs)

  security_group_id = aws_security_group.edge[0].id
  description       = "HTTPS to AWS and the package at ${each.value}"
  cidr_ipv4         = each.value
  ip_protocol       = "tcp"
  from_port         = 443
  to_port           = 443
  tags              = local.tags
}

resource "aws_launch_template" "edge" {
  count = local.edge_count

  name_prefix            = "${local.edge_name}-"
  description            = "An edge node of the clawd cluster ${var.name}"
  image_id               = local.image
  instance_type          = local.edge_type
  update_default_version = true
  ebs_optimized          = "true"
  user_data              = module.edge_user_data[0].base64gzip

  metadata_options {
    http_endpoint               = "enabled"
    http_tokens                 = "required"
    http_put_response_hop_limit = 1
  }

  # An instance that is throttled to its baseline never reaches the CPU load at which the group grows.
  dynamic "credit_specification" {
    for_each = startswith(local.edge_type, "t") ? ["unlimited"] : []
    content {
      cpu_credits = credit_specification.value
    }
  }

  block_device_mappings {
    device_name = "/dev/xvda"
    ebs {
      volume_type           = "gp3"
      volume_size           = 8
      encrypted             = "true"
      kms_key_id            = var.kms_key_arn
      delete_on_termination = "true"
    }
  }

  network_interfaces {
    associate_public_ip_address = "false"
    delete_on_termination       = "true"
    security_groups             = [aws_security_group.edge[0].id]
  }

  iam_instance_profile {
    arn = aws_iam_instance_profile.edge[0].arn
  }

  # The scaling policy needs a value each minute.
  monitoring {
    enabled = true
  }

  dynamic "tag_specifications" {
    for_each = ["instance", "volume", "network-interface"]
    content {
      resource_type = tag_specifications.value
      tags = merge(
        data.aws_default_tags.current.tags,
        tag_specifications.value == "volume" ? var.tags : local.tags,
        { Name = local.edge_name },
        tag_specifications.value == "instance" ? { "clawd-role" = "edge" } : {},
      )
    }
  }

  tags = local.tags

  lifecycle {
    create_before_destroy = true

    precondition {
      condition     = length(module.edge_user_data[0].base64gzip) * 3 / 4 <= 16384
      error_message = "The user data of the edge nodes is larger than the 16 KiB that EC2 takes: make edge.settings smaller."
    }
  }
}

resource "aws_autoscaling_group" "edge" {
  count = local.edge_count

  name                = local.edge_name
  min_size            = var.edge.min
  max_size            = var.edge.max
  vpc_zone_identifier = [for zone in local.zones : var.subnets[zone]]
  target_group_arns   = concat([aws_lb_target_group.api.arn], [for gateway in keys(local.edge_gateways) : aws_lb_target_group.gateway[gateway].arn])

  # An edge node that is cut off fails the check of the load balancer. Replacing it would repair nothing, and would lose the consumption that it has not
  # reported. systemd restarts a process that hangs.
  health_check_type         = "EC2"
  default_instance_warmup   = 60
  termination_policies      = ["OldestLaunchTemplate", "Default"]
  wait_for_capacity_timeout = "15m"

  # The default role of Auto Scaling, which exists before the first launch; see launches.tf.
  service_linked_role_arn = aws_autoscaling_group.empty.service_linked_role_arn

  # The load balancer and the hook together may hold an instance for longer than the default of 10 minutes.
  timeouts {
    delete = "30m"
  }

  launch_template {
    id      = aws_launch_template.edge[0].id
    version = aws_launch_template.edge[0].latest_version
  }

  # There is no volume to hand over, so a new node is ready before an old one ends.
  instance_refresh {
    strategy = "Rolling"
    preferences {
      min_healthy_percentage = 100
      max_healthy_percentage = 150
      instance_warmup        = "60"
      skip_matching          = true
    }
  }

  initial_lifecycle_hook {
    name                 = local.hooks.ready
    lifecycle_transition = "autoscaling:EC2_INSTANCE_LAUNCHING"
    default_result       = "ABANDON"
    heartbeat_timeout    = 900
  }

  initial_lifecycle_hook {
    name                 = local.hooks.drained
    lifecycle_transition = "autoscaling:EC2_INSTANCE_TERMINATING"
    default_result       = "CONTINUE"
    heartbeat_timeout    = 180
  }

  # Nodes join the instances with the role node, and so never an edge node.
  dynamic "tag" {
    for_each = merge(local.tags, { Name = local.edge_name, "clawd-role" = "edge" })
    content {
      key                 = tag.key
      value               = tag.value
      propagate_at_launch = true
    }
  }

  # The edge nodes are destroyed first, so that their last reports arrive.
  depends_on = [
    aws_autoscaling_group.nodes,
    aws_iam_role_policy.edge,
    aws_vpc_security_group_egress_rule.edge_https,
    aws_vpc_security_group_egress_rule.edge_to_nodes,
    aws_vpc_security_group_ingress_rule.edge_to_nodes,
    aws_vpc_security_group_egress_rule.load_balancer_to_edge,
    aws_vpc_security_group_ingress_rule.load_balancer_to_edge,
  ]
}

resource "aws_autoscaling_policy" "edge_cpu" {
  count = local.edge_count

  name                   = "${local.edge_name}-cpu"
  autoscaling_group_name = aws_autoscaling_group.edge[0].name
  policy_type            = "TargetTrackingScaling"

  target_tracking_configuration {
    target_value = var.edge.target_cpu
    predefined_metric_specification {
      predefined_metric_type = "ASGAverageCPUUtilization"
    }
  }
}
