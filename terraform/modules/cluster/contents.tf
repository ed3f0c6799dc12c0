# What the cluster stores: its backups, and the policies, pools and prices that come from Terraform.

locals {
  backup_settings = { for setting, value in {
    backup_to        = try(var.backup.to, null)
    backup_interval  = try(var.backup.interval, null)
    backup_retention = try(var.backup.retention, null)
    restore_from     = try(var.restore.from, null)
    restore_max_age  = try(var.restore.max_age, null)
  } : setting => value if value != null }

  backup_path = var.backup == null ? null : trimsuffix(trimprefix(var.backup.to, "s3://"), "/")
  backup_statements = concat(
    var.backup == null ? [] : [{
      Sid      = "FindBackups"
      Effect   = "Allow"
      Action   = "s3:ListBucket"
      Resource = "${local.arn}:s3:::${split("/", local.backup_path)[0]}"
    }],
    var.backup == null ? [] : [{
      Sid      = "WriteBackups"
      Effect   = "Allow"
      Action   = ["s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"]
      Resource = "${local.arn}:s3:::${local.backup_path}/${var.name}-*"
    }],
    var.restore == null ? [] : [{
      Sid      = "ReadBackup"
      Effect   = "Allow"
      Action   = "s3:GetObject"
      Resource = "${local.arn}:s3:::${trimprefix(var.restore.from, "s3://")}"
    }],
    var.restore == null ? [] : [{
      Sid      = "MarkRestored"
      Effect   = "Allow"
      Action   = ["s3:GetObject", "s3:PutObject"]
      Resource = "${local.arn}:s3:::${trimprefix(var.restore.from, "s3://")}.restored"
    }],
  )

  # A kind that is left out is not managed, and so it is never pruned.
  limits           = { for kind, items in { policies = var.policies, pools = var.pools, prices = var.prices } : kind => items if items != null }
  limits_parameter = length(local.limits) == 0 ? null : "${local.prefix}/limits"
  limits_value     = "--prune=${var.prune} ${base64gzip(jsonencode(local.limits))}"
}

resource "aws_ssm_parameter" "limits" {
  count = length(local.limits) == 0 ? 0 : 1

  name        = local.limits_parameter
  description = "Policies, pools and prices of the clawd cluster ${var.name}"
  type        = "SecureString"
  tier        = "Intelligent-Tiering" # a standard parameter has 4 KiB, an advanced one 8 KiB
  key_id      = var.kms_key_arn
  value       = local.limits_value
  tags        = local.tags

  lifecycle {
    precondition {
      condition     = length(local.limits_value) <= 8192
      error_message = "policies, pools and prices exceed the 8 KiB of a parameter after compression: store them with clawd apply instead."
    }
  }
}
