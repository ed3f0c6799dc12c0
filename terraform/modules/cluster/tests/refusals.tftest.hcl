# Inputs that would fail late, or work and be wrong, are refused in the plan.

mock_provider "aws" {}

variables {
  name            = "prod"
  vpc_id          = "vpc-0123456789abcdef0"
  subnets         = { "eu-central-1a" = "subnet-a", "eu-central-1b" = "subnet-b", "eu-central-1c" = "subnet-c" }
  package_url     = "https://packages.example.com/clawd-1.2.3.x86_64.rpm"
  package_sha256  = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"
  certificate_arn = "arn:aws:acm:eu-central-1:123456789012:certificate/1"
  credentials = {
    gossip_key = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
    admin_key  = "ock_57e3a2cd58c28964_EufiaN0eH4DAr47JbrqCNRhJIMc1HLdn0tc_fC4f345"
    peer_ca    = "-----BEGIN CERTIFICATE-----\n"
    peers = { for slot in ["eu-central-1a-0", "eu-central-1b-0", "eu-central-1c-0"] : slot => {
      certificate = "-----BEGIN CERTIFICATE-----\n${slot}"
      key         = "-----BEGIN PRIVATE KEY-----\n${slot}"
    } }
  }
}

run "name" {
  command = plan
  variables { name = "Prod_1" }
  expect_failures = [var.name]
}

run "subnets_without_zones" {
  command = plan
  variables { subnets = { a = "subnet-a" } }
  expect_failures = [var.subnets]
}

run "instance_type" {
  command = plan
  variables { instance_type = "medium" }
  expect_failures = [var.instance_type]
}

run "cpu_credits" {
  command = plan
  variables { cpu_credits = "some" }
  expect_failures = [var.cpu_credits]
}

run "image" {
  command = plan
  variables { image_id = "debian" }
  expect_failures = [var.image_id]
}

run "package_in_clear" {
  command = plan
  variables { package_url = "http://packages.example.com/clawd.rpm" }
  expect_failures = [var.package_url]
}

run "package_sum" {
  command = plan
  variables { package_sha256 = "latest" }
  expect_failures = [var.package_sha256]
}

run "size_upside_down" {
  command = plan
  variables { size = { min = 3, max = 1 } }
  expect_failures = [var.size]
}

run "scaling_without_room" {
  command = plan
  variables { target_requests_per_node = 1000 }
  expect_failures = [var.target_requests_per_node]
}

run "volume_too_fast_for_its_size" {
  command = plan
  variables { volume = { size = 8, iops = 16000 } }
  expect_failures = [var.volume]
}

run "short_gossip_key" {
  command = plan
  variables {
    credentials = {
      gossip_key = "c2hvcnQ="
      admin_key  = "ock_57e3a2cd58c28964_x"
      peer_ca    = "-----BEGIN CERTIFICATE-----"
      peers      = { for slot in ["eu-central-1a-0", "eu-central-1b-0", "eu-central-1c-0"] : slot => { certificate = "-----BEGIN CERTIFICATE-----", key = "k" } }
    }
  }
  expect_failures = [var.credentials]
}

run "no_gossip_key" {
  command = plan
  variables {
    credentials = {
      admin_key = "ock_57e3a2cd58c28964_x"
      peer_ca   = "-----BEGIN CERTIFICATE-----"
      peers     = { for slot in ["eu-central-1a-0", "eu-central-1b-0", "eu-central-1c-0"] : slot => { certificate = "-----BEGIN CERTIFICATE-----", key = "k" } }
    }
  }
  expect_failures = [var.credentials]
}

run "no_admin_key" {
  command = plan
  variables {
    credentials = {
      gossip_key = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
      peer_ca    = "-----BEGIN CERTIFICATE-----"
      peers      = { for slot in ["eu-central-1a-0", "eu-central-1b-0", "eu-central-1c-0"] : slot => { certificate = "-----BEGIN CERTIFICATE-----", key = "k" } }
    }
  }
  expect_failures = [var.credentials]
}

run "a_key_that_is_none" {
  command = plan
  variables {
    credentials = {
      gossip_key = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
      admin_key  = "secret"
      peer_ca    = "-----BEGIN CERTIFICATE-----"
      peers      = { for slot in ["eu-central-1a-0", "eu-central-1b-0", "eu-central-1c-0"] : slot => { certificate = "-----BEGIN CERTIFICATE-----", key = "k" } }
    }
  }
  expect_failures = [var.credentials]
}

run "no_authority" {
  command = plan
  variables {
    credentials = {
      gossip_key = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
      admin_key  = "ock_57e3a2cd58c28964_x"
      peers      = { for slot in ["eu-central-1a-0", "eu-central-1b-0", "eu-central-1c-0"] : slot => { certificate = "-----BEGIN CERTIFICATE-----", key = "k" } }
    }
  }
  expect_failures = [var.credentials]
}

run "a_volume_without_certificate" {
  command = plan
  variables {
    size = { min = 3, max = 4 }
    credentials = {
      gossip_key = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
      admin_key  = "ock_57e3a2cd58c28964_x"
      peer_ca    = "-----BEGIN CERTIFICATE-----"
      peers      = { for slot in ["eu-central-1a-0", "eu-central-1b-0", "eu-central-1c-0"] : slot => { certificate = "-----BEGIN CERTIFICATE-----", key = "k" } }
    }
  }
  expect_failures = [var.credentials]
}

run "short_peer_secret" {
  command = plan
  variables {
    authentication = "secret"
    credentials = {
      gossip_key  = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
      admin_key   = "ock_57e3a2cd58c28964_x"
      peer_ca     = "-----BEGIN CERTIFICATE-----"
      peers       = { for slot in ["eu-central-1a-0", "eu-central-1b-0", "eu-central-1c-0"] : slot => { certificate = "-----BEGIN CERTIFICATE-----", key = "k" } }
      peer_secret = "short"
    }
  }
  expect_failures = [var.credentials]
}

run "tls_without_certificate" {
  command = plan
  variables {
    node_tls = true
    credentials = {
      gossip_key = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
      admin_key  = "ock_57e3a2cd58c28964_x"
      peer_ca    = "-----BEGIN CERTIFICATE-----"
      peers      = { for slot in ["eu-central-1a-0", "eu-central-1b-0", "eu-central-1c-0"] : slot => { certificate = "-----BEGIN CERTIFICATE-----", key = "k" } }
    }
  }
  expect_failures = [var.credentials]
}

run "authentication" {
  command = plan
  variables { authentication = "trust" }
  expect_failures = [var.authentication]
}

run "prefix_without_slash" {
  command = plan
  variables { parameter_prefix = "clawd" }
  expect_failures = [var.parameter_prefix]
}

run "keys_in_clear" {
  command = plan
  variables { certificate_arn = null }
  expect_failures = [var.insecure]
}

run "a_credential_twice" {
  command = plan
  variables { secrets = { "admin.key" = "/mine/admin-key" } }
  expect_failures = [var.secrets]
}

run "secret_without_slash" {
  command = plan
  variables { secrets = { "tls.pem" = "clawd/tls" } }
  expect_failures = [var.secrets]
}

run "open_ranges_are_ranges" {
  command = plan
  variables { api_cidrs = ["everyone"] }
  expect_failures = [var.api_cidrs]
}

run "public_without_authentication" {
  command = plan
  variables {
    public                = true
    insecure              = true
    load_balancer_subnets = { "eu-central-1a" = "subnet-p" }
  }
  expect_failures = [var.public]
}

run "tags_of_the_module" {
  command = plan
  variables { tags = { clawd-cluster = "other" } }
  expect_failures = [var.tags]
}

run "deb_on_the_default_image" {
  command = plan
  variables { package_url = "https://packages.example.com/clawd.deb" }
  expect_failures = [var.package_url]
}

run "backup_on_the_root_volume" {
  command = plan
  variables { backup = { to = "/var/backups" } }
  expect_failures = [var.backup]
}

run "restore_from_a_prefix" {
  command = plan
  variables { restore = { from = "s3://backups/clawd" } }
  expect_failures = [var.restore]
}

run "gateway_on_the_peer_port" {
  command = plan
  variables { gateways = { redis = 8081 } }
  expect_failures = [var.gateways]
}

run "unknown_gateway" {
  command = plan
  variables { gateways = { smtp = 2525 } }
  expect_failures = [var.gateways]
}

run "policy_outside_a_list" {
  command = plan
  variables { policies = { name = "bots" } }
  expect_failures = [var.policies]
}

run "two_admin_keys_are_accepted_for_a_rotation" {
  command = plan
  variables {
    authentication = "secret"
    credentials = {
      gossip_key  = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
      admin_key   = "ock_57e3a2cd58c28964_new\nock_57e3a2cd58c28965_old\n"
      peer_secret = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
    }
  }
}

run "edge_group_that_can_be_empty" {
  command = plan
  variables {
    edge              = { min = 0, max = 4 }
    create_parameters = false
  }
  expect_failures = [var.edge]
}

run "edge_target_as_a_fraction" {
  command = plan
  variables {
    edge              = { max = 4, target_cpu = 0.5 }
    create_parameters = false
  }
  expect_failures = [var.edge]
}

run "edge_nodes_on_another_port" {
  command = plan
  variables {
    edge              = { max = 4, settings = { http_addr = "0.0.0.0:9000" } }
    create_parameters = false
  }
  expect_failures = [var.edge]
}

run "two_groups_that_scale" {
  command = plan
  variables {
    edge                     = { max = 4 }
    size                     = { min = 3, max = 6 }
    target_requests_per_node = 2000
    create_parameters        = false
  }
  expect_failures = [var.edge]
}

run "edge_nodes_without_a_certificate" {
  command = plan
  variables {
    edge = { max = 4 }
  }
  expect_failures = [var.credentials]
}

run "a_provider_without_a_known_url" {
  command = plan
  variables {
    gateway = { providers = { azure = "/llm/azure" } }
  }
  expect_failures = [var.gateway]
}
