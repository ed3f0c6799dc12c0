# Three nodes in private subnets that you have. Callers come from inside the VPC, by TLS and with API keys; nodes know each other by certificates.
#
#   ../../credentials ./credentials eu-central-1a eu-central-1b eu-central-1c
#   terraform init && terraform apply
#   terraform output next

provider "aws" {
  region = var.region
}

module "clawd" {
  source = "../../modules/cluster"

  name            = "clawd"
  vpc_id          = var.vpc_id
  subnets         = var.subnets
  package_url     = var.package_url
  package_sha256  = var.package_sha256
  api_cidrs       = var.api_cidrs
  certificate_arn = var.certificate_arn
  api_host        = var.api_host
  credentials     = local.credentials

  deletion_protection = var.deletion_protection
}

# Read where Terraform runs, and written to the parameter store; neither plan nor state has them.
locals {
  dir = var.credentials_dir
  credentials = {
    gossip_key = file("${local.dir}/gossip.key")
    admin_key  = file("${local.dir}/admin.key")
    peer_ca    = file("${local.dir}/ca/ca.crt")
    peers = { for slot in [for path in fileset(local.dir, "peers/*.crt") : trimsuffix(basename(path), ".crt")] : slot => {
      certificate = file("${local.dir}/peers/${slot}.crt")
      key         = file("${local.dir}/peers/${slot}.key")
    } }
  }
}
