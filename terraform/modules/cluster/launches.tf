# Terraform ends with the cause of the first launch that fails, such as a quota of vCPUs. One failure would be harmless, though: AWS creates
# the role of Auto Scaling together with the first group of an account, and launches fail for some seconds until IAM knows that role.
# The provider can only ignore all failures or none. So the first group is an empty one, which costs nothing. The groups of the nodes follow
# the load balancer, which AWS takes minutes to create after the empty group.

# AWS checks that the template could launch an instance, so it has the settings that the policies of an organisation commonly require.
resource "aws_launch_template" "empty" {
  name_prefix   = "${var.name}-empty-"
  description   = "For the empty group of the clawd cluster ${var.name}"
  image_id      = local.image
  instance_type = var.instance_type

  metadata_options {
    http_endpoint               = "enabled"
    http_tokens                 = "required"
    http_put_response_hop_limit = 1
  }

  block_device_mappings {
    device_name = "/dev/xvda"
    ebs {
      volume_type = "gp3"
      encrypted   = "true"
      kms_key_id  = var.kms_key_arn
    }
  }

  network_interfaces {
    associate_public_ip_address = "false"
    security_groups             = [aws_security_group.node.id]
  }

  dynamic "tag_specifications" {
    for_each = ["instance", "volume", "network-interface"]
    content {
      resource_type = tag_specifications.value
      tags          = merge(data.aws_default_tags.current.tags, var.tags, { Name = "${var.name}-empty" })
    }
  }

  tags = local.tags
}

resource "aws_autoscaling_group" "empty" {
  name_prefix         = "${var.name}-empty-"
  min_size            = 0
  max_size            = 0
  vpc_zone_identifier = [for zone in local.zones : var.subnets[zone]]

  launch_template {
    id      = aws_launch_template.empty.id
    version = aws_launch_template.empty.latest_version
  }

  dynamic "tag" {
    for_each = merge(local.tags, { Name = "${var.name}-empty" })
    content {
      key                 = tag.key
      value               = tag.value
      propagate_at_launch = false
    }
  }
}
