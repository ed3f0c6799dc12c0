mock_provider "aws" {}

variables {
  name                       = "prod"
  vpc_id                     = "vpc-0123456789abcdef0"
  subnet_id                  = "subnet-a"
  zone                       = "eu-central-1a"
  package_url                = "https://packages.example.com/clawd-1.2.3.x86_64.rpm"
  package_sha256             = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"
  grafana_password_parameter = "/clawd/prod/grafana"
}

run "refuses_a_certificate_without_a_name" {
  command = plan
  variables { tls = { ca_parameter = "/clawd/prod/peer-ca", server_name = "" } }
  expect_failures = [var.tls]
}

run "refuses_everyone" {
  command = plan
  variables { viewer_cidrs = ["0.0.0.0/0"] }
  expect_failures = [var.viewer_cidrs]
}

run "refuses_latest" {
  command = plan
  variables { grafana_image = "docker.io/grafana/grafana:latest" }
  expect_failures = [var.grafana_image]
}

run "refuses_a_strange_retention" {
  command = plan
  variables { retention = "forever" }
  expect_failures = [var.retention]
}

run "refuses_an_alertmanager_without_a_port" {
  command = plan
  variables { alertmanagers = ["alerts.example.com"] }
  expect_failures = [var.alertmanagers]
}
