mock_provider "aws" {
  mock_data "aws_partition" {
    defaults = { partition = "aws" }
  }
  mock_data "aws_region" {
    defaults = { region = "eu-central-1" }
  }
  mock_data "aws_ssm_parameter" {
    defaults = { insecure_value = "ami-0123456789abcdef0" }
  }
  mock_resource "aws_ebs_volume" {
    defaults = { id = "vol-0123456789abcdef0" }
  }
}

variables {
  name                       = "prod"
  vpc_id                     = "vpc-0123456789abcdef0"
  subnet_id                  = "subnet-a"
  zone                       = "eu-central-1a"
  package_url                = "https://packages.example.com/clawd-1.2.3.x86_64.rpm"
  package_sha256             = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"
  grafana_password_parameter = "/clawd/prod/grafana"
}

run "host" {
  command = apply

  assert {
    condition     = aws_instance.this.ami == "ami-0123456789abcdef0"
    error_message = "The default image is an AMI id: AWS takes no resolve:ssm: here."
  }
  assert {
    condition     = aws_instance.this.metadata_options[0].http_tokens == "required" && aws_instance.this.associate_public_ip_address == false
    error_message = "IMDSv2, no public address."
  }
  assert {
    condition     = aws_ebs_volume.data.encrypted && aws_ebs_volume.data.type == "gp3" && aws_instance.this.root_block_device[0].encrypted
    error_message = "Volumes are encrypted."
  }
  assert {
    condition     = length(aws_vpc_security_group_ingress_rule.grafana) == 0
    error_message = "Nobody reaches Grafana unless viewer_cidrs says so."
  }
  assert {
    condition     = yamldecode(module.user_data.prometheus).scrape_configs[0].ec2_sd_configs[0].filters[0].values[0] == "prod"
    error_message = "Prometheus looks for the cluster's tag."
  }
  assert {
    condition     = strcontains(module.user_data.text, "nvme-Amazon_Elastic_Block_Store_vol0123456789abcdef0")
    error_message = "The volume is mounted by its id."
  }
  assert {
    condition     = length(module.user_data.base64gzip) * 3 / 4 <= 16384
    error_message = "EC2 takes 16384 bytes of user data."
  }
  assert {
    condition     = yamldecode(module.user_data.prometheus).rule_files == ["/etc/clawd/rules/*.rules.yml"] && strcontains(module.user_data.text, "/usr/share/clawd/prometheus:/etc/clawd/rules:ro") && strcontains(module.user_data.text, "/usr/share/clawd/grafana:/etc/clawd/dashboards:ro")
    error_message = "Rules and dashboards are those of the package."
  }
}

run "with_key_tls_viewers_and_alerts" {
  command = apply
  variables {
    viewer_cidrs          = ["10.0.0.0/8"]
    edge_nodes            = true
    alertmanagers         = ["http://10.0.0.5:9093", "https://alerts.example.com:443"]
    metrics_key_parameter = "/clawd/prod/metrics-key"
    tls                   = { ca_parameter = "/clawd/prod/peer-ca", server_name = "clawd.internal" }
  }

  assert {
    condition     = yamldecode(module.user_data.prometheus).scrape_configs[0].scheme == "https" && yamldecode(module.user_data.prometheus).scrape_configs[0].tls_config.server_name == "clawd.internal"
    error_message = "Prometheus speaks TLS with the nodes, and checks their certificate."
  }
  assert {
    condition     = yamldecode(module.user_data.prometheus).scrape_configs[0].authorization.credentials_file == "/run/clawd-monitoring/metrics.key" && strcontains(module.user_data.text, "--name /clawd/prod/metrics-key")
    error_message = "Prometheus has a key, from the parameter."
  }
  assert {
    condition     = [for s in jsondecode(aws_iam_role_policy.this.policy).Statement : s.Resource if s.Sid == "ReadSecrets"][0] == [for name in ["grafana", "peer-ca", "metrics-key"] : "arn:aws:ssm:*:*:parameter/clawd/prod/${name}"]
    error_message = "The host reads these parameters and no others."
  }
  assert {
    condition     = aws_vpc_security_group_ingress_rule.grafana["10.0.0.0/8"].from_port == 3000
    error_message = "Viewers open Grafana."
  }
  assert {
    condition     = yamldecode(module.user_data.prometheus).scrape_configs[0].ec2_sd_configs[0].filters[1].values == ["node", "edge"]
    error_message = "Both roles are in one job, which the rules take for one cluster."
  }
  assert {
    condition     = keys(aws_vpc_security_group_egress_rule.alerts) == ["9093"] && yamldecode(module.user_data.prometheus).alerting.alertmanagers[1].static_configs[0].targets == ["alerts.example.com:443"]
    error_message = "Prometheus knows and reaches each Alertmanager."
  }
}
