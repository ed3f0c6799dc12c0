locals {
  url   = "${local.tls ? "https" : "http"}://${local.host}${var.gateway == null ? "" : ":${local.listener_port}"}"
  group = "--region ${data.aws_region.current.region} --auto-scaling-group-name ${aws_autoscaling_group.nodes.name}"

  edge_group = "--region ${data.aws_region.current.region} --auto-scaling-group-name ${local.edge_name}"
}

output "url" {
  description = "Base URL of the API, with api_host if that is set."
  value       = local.url
}

output "gateway_url" {
  description = "Address of the company's gateway, or null."
  value       = one(values(local.company)[*].url)
}

output "try" {
  description = "A command that takes ten tokens, to be run where the API may be called from."
  value       = "curl -s --json '{\"tokens\":10}'${var.insecure ? "" : " -H \"Authorization: Bearer $${OPENCLAW_API_KEY:-$CLAWD_API_KEY}\""} ${local.url}/v1/agents/demo/consume"
}

output "dns_name" {
  description = "Name of the load balancer, for an alias record."
  value       = aws_lb.api.dns_name
}

output "zone_id" {
  description = "Hosted zone of that name, for an alias record."
  value       = aws_lb.api.zone_id
}

output "group_name" {
  description = "Name of the autoscaling group."
  value       = aws_autoscaling_group.nodes.name
}

output "node_security_group_id" {
  description = "Security group of the nodes."
  value       = aws_security_group.node.id
}

output "load_balancer_security_group_id" {
  description = "Security group of the load balancer: add rules to it to let others call."
  value       = aws_security_group.load_balancer.id
}

output "role_name" {
  description = "IAM role of the nodes."
  value       = aws_iam_role.node.name
}

output "join_tag" {
  description = "Tag that nodes find each other by."
  value       = { key = "clawd-cluster", value = var.name }
}

output "volume_ids" {
  description = "Data volumes, by zone and slot."
  value       = { for slot, volume in aws_ebs_volume.data : slot => volume.id }
}

output "shell" {
  description = "A command that lists the nodes; open a shell on one with: aws ssm start-session --target INSTANCE."
  value       = "aws ec2 describe-instances --region ${data.aws_region.current.region} --filters Name=tag:clawd-cluster,Values=${var.name} Name=instance-state-name,Values=running --query 'Reservations[].Instances[].[InstanceId,Placement.AvailabilityZone,PrivateIpAddress]' --output table"
}

output "parameters" {
  description = "Parameters that nodes read, by file and slot. With create_parameters = false they are yours to write, as SecureStrings."
  value       = local.parameters
}

output "next" {
  description = "What to do with a cluster that is new: keys for callers, and one for monitoring, made with the first key."
  value = var.insecure ? "Nothing: callers need no keys." : join("\n", [
    "export CLAWD_ADDR=${local.url} CLAWD_API_KEY=…   # admin_key of the credentials",
    "clawd key create --role consumer",
    "(umask 077; clawd key create --role metrics -o json | jq -r .key >metrics.key)   # no key among the arguments, which other users can read",
    "aws ssm put-parameter --type SecureString --name ${local.prefix}/metrics-key --value file://metrics.key && rm metrics.key",
  ])
}

output "limits" {
  description = "The policies, pools and prices as a file for clawd apply, whose --dry-run checks them."
  value       = jsonencode(local.limits)
}

output "outdated_instances" {
  description = "Instances that ran an earlier launch template when Terraform last looked. After a complete refresh, there are none."
  value       = data.aws_instances.outdated.ids
}

output "refresh" {
  description = "Commands that show the latest instance refresh (watch), and start another one (start)."
  value = {
    watch = "aws autoscaling describe-instance-refreshes ${local.group} --max-records 1"
    start = "aws autoscaling start-instance-refresh ${local.group} --preferences MinHealthyPercentage=${local.healthy_percentage},MaxHealthyPercentage=100"
  }
}

output "edge" {
  description = "Autoscaling group, security group and IAM role of the edge nodes, and commands for their instance refresh. Null without edge nodes."
  value = var.edge == null ? null : {
    group_name        = aws_autoscaling_group.edge[0].name
    security_group_id = aws_security_group.edge[0].id
    role_name         = aws_iam_role.edge[0].name
    refresh = {
      watch = "aws autoscaling describe-instance-refreshes ${local.edge_group} --max-records 1"
      start = "aws autoscaling start-instance-refresh ${local.edge_group} --preferences MinHealthyPercentage=100,MaxHealthyPercentage=150"
    }
  }
}
