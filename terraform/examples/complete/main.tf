# A network, a cluster that scales between three and nine nodes, and its monitoring. Everything speaks TLS: callers with the load balancer, that with
# the nodes, the nodes with each other, and Prometheus with the nodes.
#
#   ../../credentials ./credentials --nodes-per-zone 3 --host clawd.internal eu-central-1a eu-central-1b eu-central-1c
#   aws ssm put-parameter --type SecureString --name /clawd/prod/grafana --value "$(openssl rand -base64 18)"
#   terraform init && terraform apply
#   terraform output next       # keys to make: one for monitoring is among them

provider "aws" {
  region = var.region

  default_tags {
    tags = { project = "clawd", environment = var.name }
  }
}

module "network" {
  source = "../../modules/network"

  name  = var.name
  zones = var.zones
  nat   = "per_zone"
}

module "clawd" {
  source = "../../modules/cluster"

  name    = var.name
  vpc_id  = module.network.vpc_id
  subnets = module.network.private_subnets

  instance_type            = "t3.medium"
  cpu_credits              = "unlimited"
  size                     = { min = 3, max = 9 }
  target_requests_per_node = 2000
  volume                   = { size = 40 }

  package_url    = var.package_url
  package_sha256 = var.package_sha256
  credentials    = local.credentials
  node_tls       = true
  settings = {
    default_policy = { capacity = 50000, refill_rate = 50000, interval_seconds = 3600 }
    legacy_headers = true
  }

  certificate_arn         = var.certificate_arn
  api_host                = var.api_host
  deletion_protection     = var.deletion_protection
  api_cidrs               = [module.network.cidr]
  metrics_security_groups = { monitoring = module.monitoring.security_group_id }
  alarm_actions           = var.alarm_actions
}

module "monitoring" {
  source = "../../modules/observability"

  name      = var.name
  vpc_id    = module.network.vpc_id
  subnet_id = module.network.private_subnets[var.zones[0]]
  zone      = var.zones[0]

  package_url                = var.package_url
  package_sha256             = var.package_sha256
  alertmanagers              = var.alertmanagers
  grafana_password_parameter = "/clawd/${var.name}/grafana"
  metrics_key_parameter      = "/clawd/${var.name}/metrics-key"
  tls                        = { ca_parameter = module.clawd.parameters["peer-ca.crt"], server_name = "clawd.internal" }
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
    server = { certificate = file("${local.dir}/server.crt"), key = file("${local.dir}/server.key") }
  }
}
