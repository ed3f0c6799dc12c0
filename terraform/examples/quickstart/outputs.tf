output "environment" {
  description = "Shell commands that point clawd to the cluster. They read the admin key from its file."
  value       = "export CLAWD_ADDR='${module.clawd.url}' CLAWD_CA_FILE='${var.certificate_arn == null ? "${abspath(local.dir)}/ca/ca.crt" : ""}' OPENCLAW_API_KEY=\"$(head -n 1 '${abspath(local.dir)}/admin.key')\" CLAWD_API_KEY=\"$(head -n 1 '${abspath(local.dir)}/admin.key')\""
}

output "gateway_url" {
  description = "Address of the company's gateway, if there is one."
  value       = module.clawd.gateway_url
}

output "dns_name" {
  description = "Name of the load balancer."
  value       = module.clawd.dns_name
}

output "backups" {
  description = "Location of the backups."
  value       = "s3://${aws_s3_bucket.this.bucket}/backups"
}

output "limits" {
  description = "The policies, pools and prices as a file for clawd apply."
  value       = module.clawd.limits
}

output "outdated_instances" {
  description = "Instances that an upgrade has not replaced yet."
  value       = module.clawd.outdated_instances
}

output "refresh" {
  description = "Commands that watch and start an instance refresh."
  value       = module.clawd.refresh
}
