# What AWS alone can see. What the nodes can see is the observability module's.

resource "aws_cloudwatch_metric_alarm" "unhealthy" {
  alarm_name          = "${var.name}-node-not-ready"
  alarm_description   = "A node of the clawd cluster ${var.name} has not been ready for five minutes. The others go on answering with its share of the rate kept aside for it."
  namespace           = "AWS/NetworkELB"
  metric_name         = "UnHealthyHostCount"
  statistic           = "Maximum"
  comparison_operator = "GreaterThanThreshold"
  threshold           = 0
  period              = 60
  evaluation_periods  = 5
  treat_missing_data  = "notBreaching"
  alarm_actions       = var.alarm_actions
  ok_actions          = var.alarm_actions
  tags                = local.tags

  dimensions = {
    LoadBalancer = aws_lb.api.arn_suffix
    TargetGroup  = aws_lb_target_group.api.arn_suffix
  }
}

resource "aws_cloudwatch_metric_alarm" "none_healthy" {
  alarm_name          = "${var.name}-no-node-ready"
  alarm_description   = "No node of the clawd cluster ${var.name} is ready: callers get nothing."
  namespace           = "AWS/NetworkELB"
  metric_name         = "HealthyHostCount"
  statistic           = "Maximum"
  comparison_operator = "LessThanThreshold"
  threshold           = 1
  period              = 60
  evaluation_periods  = 2
  treat_missing_data  = "breaching"
  alarm_actions       = var.alarm_actions
  ok_actions          = var.alarm_actions
  tags                = local.tags

  dimensions = {
    LoadBalancer = aws_lb.api.arn_suffix
    TargetGroup  = aws_lb_target_group.api.arn_suffix
  }
}

resource "aws_cloudwatch_metric_alarm" "cpu_credits" {
  count = local.burstable ? 1 : 0

  alarm_name          = "${var.name}-cpu-credits-low"
  alarm_description   = "A node of the clawd cluster ${var.name} is busier than its baseline (${local.baseline} % of each vCPU) and has less than an hour of CPU credits. Then it slows down (standard) or costs more (unlimited): add nodes, or take a type that is not burstable."
  comparison_operator = "GreaterThanThreshold"
  threshold           = 0
  evaluation_periods  = 3
  treat_missing_data  = "notBreaching"
  alarm_actions       = var.alarm_actions
  ok_actions          = var.alarm_actions
  tags                = local.tags

  # A new instance has no credits, so few of them mean nothing while the nodes earn more than they use.
  metric_query {
    id          = "low"
    label       = "Busy and low on credits"
    expression  = "IF(credits < 60 AND busy > ${local.baseline}, 1, 0)"
    return_data = true
  }

  dynamic "metric_query" {
    for_each = { credits = ["CPUCreditBalance", "Minimum"], busy = ["CPUUtilization", "Maximum"] }
    content {
      id = metric_query.key
      metric {
        namespace   = "AWS/EC2"
        metric_name = metric_query.value[0]
        stat        = metric_query.value[1]
        period      = 300
        dimensions  = { AutoScalingGroupName = aws_autoscaling_group.nodes.name }
      }
    }
  }
}

resource "aws_cloudwatch_metric_alarm" "cpu_surplus" {
  count = local.burstable && var.cpu_credits == "unlimited" ? 1 : 0

  alarm_name          = "${var.name}-cpu-credits-charged"
  alarm_description   = "A node of the clawd cluster ${var.name} is billed for CPU above its baseline."
  namespace           = "AWS/EC2"
  metric_name         = "CPUSurplusCreditsCharged"
  statistic           = "Maximum"
  comparison_operator = "GreaterThanThreshold"
  threshold           = 0
  period              = 300
  evaluation_periods  = 12
  treat_missing_data  = "notBreaching"
  alarm_actions       = var.alarm_actions
  ok_actions          = var.alarm_actions
  tags                = local.tags

  dimensions = { AutoScalingGroupName = aws_autoscaling_group.nodes.name }
}

# Scaling hides a growing load until one of these two limits is reached.
resource "aws_cloudwatch_metric_alarm" "busy" {
  for_each = var.edge == null ? {} : {
    edge = {
      group     = aws_autoscaling_group.edge[0].name
      statistic = "Average"
      threshold = (var.edge.target_cpu + 100) / 2
      text      = "The edge nodes of the clawd cluster ${var.name} stay far above their target CPU load: raise edge.max, or find out why new instances fail."
    }
    full = {
      group     = aws_autoscaling_group.nodes.name
      statistic = "Maximum"
      threshold = 80
      text      = "A full node of the clawd cluster ${var.name} is close to its CPU limit. It merges the consumption of all edge nodes: choose a larger instance_type."
    }
  }

  alarm_name          = "${var.name}-${each.key}-nodes-busy"
  alarm_description   = each.value.text
  namespace           = "AWS/EC2"
  metric_name         = "CPUUtilization"
  statistic           = each.value.statistic
  comparison_operator = "GreaterThanThreshold"
  threshold           = each.value.threshold
  period              = 300
  evaluation_periods  = 3
  treat_missing_data  = "notBreaching"
  alarm_actions       = var.alarm_actions
  ok_actions          = var.alarm_actions
  tags                = local.tags

  dimensions = { AutoScalingGroupName = each.value.group }
}
