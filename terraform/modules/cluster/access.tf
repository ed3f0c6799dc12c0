# What a node may do in the account: find its peers and a volume by tag, read its own secrets, answer its own group's hooks, publish one metric, write backups.

locals {
  prefix = coalesce(var.parameter_prefix, "/clawd/${var.name}")

  # Files of a node and the parameters they are read from. Those of a slot belong to the data volume of that slot: a certificate names the identity
  # that is on the volume.
  certificates = !var.insecure && var.authentication == "certificates"
  credentials = merge(
    { "gossip.key" = "${local.prefix}/gossip-key" },
    var.insecure ? {} : { "admin.key" = "${local.prefix}/admin-key" },
    var.insecure || local.certificates ? {} : { "peer.secret" = "${local.prefix}/peer-secret" },
    local.certificates ? { "peer-ca.crt" = "${local.prefix}/peer-ca", "peer.crt" = "${local.prefix}/peers/{slot}/certificate", "peer.key" = "${local.prefix}/peers/{slot}/key" } : {},
    var.node_tls ? { "server.crt" = "${local.prefix}/server/certificate", "server.key" = "${local.prefix}/server/key" } : {},
  )
  # The parameters one by one: file, or file of a slot.
  parameters = merge(
    { for file, parameter in local.credentials : file => parameter if !strcontains(parameter, "{slot}") },
    { for file, parameter in local.edge_certificate : "edge/${file}" => parameter },
    [for file, parameter in local.credentials : { for slot in keys(local.volumes) : "${slot}/${file}" => replace(parameter, "{slot}", slot) } if strcontains(parameter, "{slot}")]...
  )
  # Ephemeral: only write-only arguments may have it.
  values = merge(
    {
      "gossip.key"  = try(trimspace(var.credentials.gossip_key), null)
      "admin.key"   = try(trimspace(var.credentials.admin_key), null)
      "peer.secret" = try(trimspace(var.credentials.peer_secret), null)
      "peer-ca.crt" = var.credentials.peer_ca
      "server.crt"  = try(var.credentials.server.certificate, null)
      "server.key"  = try(var.credentials.server.key, null)

      "edge/peer.crt" = try(var.credentials.edge.certificate, null)
      "edge/peer.key" = try(var.credentials.edge.key, null)
    },
    [for slot in keys(local.volumes) : {
      "${slot}/peer.crt" = try(var.credentials.peers[slot].certificate, null)
      "${slot}/peer.key" = try(var.credentials.peers[slot].key, null)
    }]...
  )
  provider_keys     = values(try(var.gateway.providers, {}))
  secret_parameters = sort(distinct(concat([for parameter in values(local.credentials) : replace(parameter, "{slot}", "*")], values(var.secrets), local.provider_keys, compact([local.limits_parameter]))))
  arn               = "arn:${data.aws_partition.current.partition}"
  package_bucket    = try(regex("^s3://([^/]+)/(.+)$", var.package_url), null)

  assume_role_policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Action    = "sts:AssumeRole"
      Principal = { Service = "ec2.amazonaws.com" }
    }]
  })

  statements = concat(
    [
      {
        Sid      = "FindPeersAndVolumes"
        Effect   = "Allow"
        Action   = ["ec2:DescribeInstances", "ec2:DescribeVolumes", "autoscaling:DescribeAutoScalingInstances"]
        Resource = "*" # these actions accept no narrower one
      },
      {
        Sid       = "ClaimVolume"
        Effect    = "Allow"
        Action    = "ec2:AttachVolume"
        Resource  = ["${local.arn}:ec2:*:*:volume/*", "${local.arn}:ec2:*:*:instance/*"]
        Condition = { StringEquals = { "aws:ResourceTag/clawd-cluster" = var.name } }
      },
      {
        Sid      = "ReadSecrets"
        Effect   = "Allow"
        Action   = "ssm:GetParameter"
        Resource = [for name in local.secret_parameters : "${local.arn}:ssm:*:*:parameter${name}"]
      },
      {
        Sid      = "AnswerHooks"
        Effect   = "Allow"
        Action   = ["autoscaling:CompleteLifecycleAction", "autoscaling:RecordLifecycleActionHeartbeat"]
        Resource = "${local.arn}:autoscaling:*:*:autoScalingGroup:*:autoScalingGroupName/${var.name}"
      },
      {
        Sid       = "PublishLoad"
        Effect    = "Allow"
        Action    = "cloudwatch:PutMetricData"
        Resource  = "*" # as above; bounded by the namespace
        Condition = { StringEquals = { "cloudwatch:namespace" = "clawd" } }
      },
    ],
    # The volumes of a zone go to instances in its subnet, and credentials carry the address of the instance that they were given to. A denial, because
    # AWS's policy for Session Manager allows every parameter.
    [for i, zone in(local.certificates ? local.zones : []) : {
      Sid       = "KeepCertificatesInZone${i}"
      Effect    = "Deny"
      Action    = "ssm:GetParameter*"
      Resource  = "${local.arn}:ssm:*:*:parameter${local.prefix}/peers/${zone}-*"
      Condition = { NotIpAddress = { "aws:Ec2InstanceSourcePrivateIPv4" = data.aws_subnet.node[zone].cidr_block } }
    }],
    # A full node that is forgotten must not keep access with the certificate of the edge nodes.
    length(local.edge_certificate) == 0 ? [] : [{
      Sid      = "KeepCertificateOfEdgeNodes"
      Effect   = "Deny"
      Action   = "ssm:GetParameter*"
      Resource = "${local.arn}:ssm:*:*:parameter${local.prefix}/edge/*"
    }],
    # Secrets and the data volume, which the node attaches itself, are encrypted with this key.
    var.kms_key_arn == null ? [] : [{
      Sid      = "UseKey"
      Effect   = "Allow"
      Action   = ["kms:Decrypt", "kms:DescribeKey", "kms:GenerateDataKey", "kms:GenerateDataKeyWithoutPlaintext", "kms:ReEncrypt*"]
      Resource = var.kms_key_arn
    }],
    var.kms_key_arn == null ? [] : [{
      Sid       = "LetVolumesUseKey"
      Effect    = "Allow"
      Action    = "kms:CreateGrant"
      Resource  = var.kms_key_arn
      Condition = { Bool = { "kms:GrantIsForAWSResource" = "true" } }
    }],
    local.package_bucket == null ? [] : [{
      Sid      = "FetchPackage"
      Effect   = "Allow"
      Action   = "s3:GetObject"
      Resource = "${local.arn}:s3:::${local.package_bucket[0]}/${local.package_bucket[1]}"
    }],
    local.backup_statements,
  )
}

data "aws_partition" "current" {}

data "aws_region" "current" {}

data "aws_subnet" "node" {
  for_each = local.certificates ? var.subnets : {}

  id = each.value
}

resource "aws_iam_role" "node" {
  name_prefix          = "${var.name}-node-"
  description          = "Nodes of the clawd cluster ${var.name}"
  permissions_boundary = var.permissions_boundary
  assume_role_policy   = local.assume_role_policy
  tags                 = local.tags
}

resource "aws_iam_role_policy" "node" {
  name_prefix = "node-"
  role        = aws_iam_role.node.name
  policy      = jsonencode({ Version = "2012-10-17", Statement = local.statements })
}

resource "aws_iam_role_policy_attachment" "session_manager" {
  count = var.session_manager ? 1 : 0

  role       = aws_iam_role.node.name
  policy_arn = "${local.arn}:iam::aws:policy/AmazonSSMManagedInstanceCore"
}

resource "aws_iam_instance_profile" "node" {
  name_prefix = "${var.name}-node-"
  role        = aws_iam_role.node.name
  tags        = local.tags
}

# Values are write-only: they are sent to AWS, and are in no plan and no state.
resource "aws_ssm_parameter" "credential" {
  for_each = var.create_parameters ? local.parameters : {}

  name             = each.value
  description      = "${each.key} of the clawd cluster ${var.name}"
  type             = "SecureString"
  key_id           = var.kms_key_arn
  value_wo         = local.values[each.key]
  value_wo_version = var.credentials_version
  tags             = local.tags
}
