output "try" {
  description = "A first call."
  value       = module.clawd.try
}

output "next" {
  description = "Keys to make."
  value       = module.clawd.next
}

output "dns_name" {
  description = "Name of the load balancer."
  value       = module.clawd.dns_name
}
