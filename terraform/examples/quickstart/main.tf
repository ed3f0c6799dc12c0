# A cluster in an empty account: a network, a bucket for the package and the backups, and three t3.medium behind a public load balancer that only
# api_cidrs can reach. It needs no domain, because the nodes have a certificate of your own authority for the name of the load balancer.
# terraform/README.md has the five commands.

locals {
  dir    = var.credentials_dir
  slots  = [for path in fileset(local.dir, "peers/*.crt") : trimsuffix(basename(path), ".crt")]
  zones  = sort(distinct([for slot in local.slots : replace(slot, "/-[0-9]+$/", "")]))
  region = replace(local.zones[0], "/[a-z]$/", "")

  dist    = "${path.module}/../../../dist"
  package = var.package != null ? var.package : "${local.dist}/${one(fileset(local.dist, "clawd-*.x86_64.rpm"))}"
  sha256  = filesha256(local.package)
}

provider "aws" {
  region = local.region

  default_tags {
    tags = { project = "clawd" }
  }
}

module "network" {
  source = "../../modules/network"

  name  = var.name
  zones = local.zones
  # Each model call of a gateway leaves through NAT, so a single NAT gateway would stop all calls when its zone fails.
  nat = coalesce(var.nat, var.gateway == null ? "single" : "per_zone")
}

# S3 encrypts a new bucket and blocks public access to it.
resource "aws_s3_bucket" "this" {
  bucket_prefix = "${var.name}-"
  force_destroy = !var.deletion_protection
}

resource "aws_s3_bucket_lifecycle_configuration" "this" {
  bucket = aws_s3_bucket.this.id

  rule {
    id     = "interrupted-backups"
    status = "Enabled"
    filter {
      prefix = "backups/"
    }
    abort_incomplete_multipart_upload {
      days_after_initiation = 1
    }
  }
}

resource "aws_s3_object" "package" {
  bucket = aws_s3_bucket.this.id
  key    = "packages/${local.sha256}/clawd.rpm"
  source = local.package

  lifecycle {
    # The launch template names the old package until Terraform has changed it.
    create_before_destroy = true
    # The key contains the checksum, so another path to the same package is no change.
    ignore_changes = [source]
  }
}

module "clawd" {
  source = "../../modules/cluster"

  name    = var.name
  vpc_id  = module.network.vpc_id
  subnets = module.network.private_subnets
  size    = var.size
  edge    = var.edge

  instance_type = var.instance_type

  package_url    = "s3://${aws_s3_object.package.bucket}/${aws_s3_object.package.key}"
  package_sha256 = local.sha256

  public                = true
  load_balancer_subnets = module.network.public_subnets
  api_cidrs             = var.api_cidrs
  gateway               = var.gateway
  gateways              = var.gateways
  certificate_arn       = var.certificate_arn
  api_host              = var.api_host
  node_tls              = true
  preserve_client_ip    = var.preserve_client_ip
  deletion_protection   = var.deletion_protection

  backup   = { to = "s3://${aws_s3_bucket.this.bucket}/backups" }
  restore  = var.restore
  policies = var.policies
  pools    = var.pools
  prices   = var.prices

  # Neither the plan nor the state contains them.
  credentials_version = var.credentials_version
  credentials = {
    gossip_key = file("${local.dir}/gossip.key")
    admin_key  = file("${local.dir}/admin.key")
    peer_ca    = file("${local.dir}/ca/ca.crt")
    server     = { certificate = file("${local.dir}/server.crt"), key = file("${local.dir}/server.key") }
    edge       = fileexists("${local.dir}/edge.crt") ? { certificate = file("${local.dir}/edge.crt"), key = file("${local.dir}/edge.key") } : null
    peers = { for slot in local.slots : slot => {
      certificate = file("${local.dir}/peers/${slot}.crt")
      key         = file("${local.dir}/peers/${slot}.key")
    } }
  }
}
