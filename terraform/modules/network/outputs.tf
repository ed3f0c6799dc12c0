output "vpc_id" {
  description = "The VPC."
  value       = aws_vpc.this.id
}

output "cidr" {
  description = "Address range of the VPC: who may call the cluster, if nobody else does."
  value       = aws_vpc.this.cidr_block
}

output "private_subnets" {
  description = "Private subnets by zone, as the cluster module takes them."
  value       = { for zone, subnet in aws_subnet.private : zone => subnet.id }

  # An instance needs its route to AWS at boot, and until it has drained.
  depends_on = [aws_route.nat, aws_route.internet, aws_route_table_association.private, aws_route_table_association.public, aws_vpc_endpoint.s3]
}

output "public_subnets" {
  description = "Public subnets by zone, for a public load balancer."
  value       = { for zone, subnet in aws_subnet.public : zone => subnet.id }

  # AWS refuses a public load balancer in a VPC without an internet gateway.
  depends_on = [aws_route.internet, aws_route_table_association.public]
}
