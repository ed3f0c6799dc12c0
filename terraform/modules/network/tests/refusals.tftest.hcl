mock_provider "aws" {}

variables {
  name  = "clawd"
  zones = ["eu-central-1a", "eu-central-1b", "eu-central-1c"]
}

run "refuses_repeated_zones" {
  command = plan
  variables { zones = ["eu-central-1a", "eu-central-1a"] }
  expect_failures = [var.zones]
}

run "refuses_a_small_range" {
  command = plan
  variables { cidr = "10.0.0.0/28" }
  expect_failures = [var.cidr]
}

run "refuses_an_unknown_nat" {
  command = plan
  variables { nat = "instance" }
  expect_failures = [var.nat]
}
