variable "api_cidrs" {
  description = "IPv4 ranges that may call the API, such as your own address."
  type        = list(string)
}

variable "name" {
  description = "Name of the cluster."
  type        = string
  default     = "clawd"
}

variable "credentials_dir" {
  description = "Directory that terraform/credentials wrote. Its certificates determine the zones and the region."
  type        = string
  default     = "./credentials"

  validation {
    condition     = fileexists("${var.credentials_dir}/server.crt")
    error_message = "credentials_dir has no server.crt: run terraform/credentials with --host, as terraform/README.md shows."
  }
}

variable "credentials_version" {
  description = "Raise it after you have renewed the credentials."
  type        = number
  default     = 1
}

variable "package" {
  description = "Path of the .rpm for x86_64. Default: the one in dist/."
  type        = string
  default     = null

  validation {
    condition     = var.package != null || length(fileset("${path.module}/../../../dist", "clawd-*.x86_64.rpm")) == 1
    error_message = "dist/ has no package for x86_64: run make package."
  }
}

variable "instance_type" {
  description = "Type of the instances, for x86_64. An account on the free plan of AWS cannot start t3.medium."
  type        = string
  default     = "t3.medium"
}

variable "size" {
  description = "Number of nodes (min) and of data volumes (max)."
  type        = object({ min = number, max = number })
  default     = { min = 3, max = 3 }
}

variable "edge" {
  description = "Edge nodes, such as { min = 2, max = 20 }. Run terraform/credentials with --edge first."
  type        = any
  default     = null
}

variable "gateway" {
  description = "A company's gateway, such as { providers = { openai = \"/llm/openai\" } }. See docs/operate/gateway.md."
  type        = any
  default     = null
}

variable "nat" {
  description = "'single' is one NAT gateway, and 'per_zone' is one in each zone. Default: per_zone with gateway, and otherwise single."
  type        = string
  default     = null
}

variable "certificate_arn" {
  description = "ACM certificate for api_host. Without it, each client must trust credentials/ca/ca.crt."
  type        = string
  default     = null

  validation {
    condition     = var.certificate_arn == null || var.api_host != null
    error_message = "certificate_arn needs api_host, the name in that certificate."
  }
}

variable "api_host" {
  description = "Name under which clients call the cluster. Point it to the output dns_name."
  type        = string
  default     = null
}

variable "gateways" {
  description = "Further ports, such as { sidecar = 8088 }."
  type        = map(number)
  default     = {}
}

variable "policies" {
  description = "Policies with the fields of the API."
  type        = any
  default     = null
}

variable "pools" {
  description = "Pools with the fields of the API."
  type        = any
  default     = null
}

variable "prices" {
  description = "Prices with the fields of the API."
  type        = any
  default     = null
}

variable "restore" {
  description = "Backup from which a new cluster starts."
  type        = object({ from = string, max_age = optional(string) })
  default     = null
}

variable "preserve_client_ip" {
  description = "Let the nodes see the address of each caller, for their logs and their limit of connections per address. Set it to false if many connections come through one NAT gateway, because some of them would fail."
  type        = bool
  default     = true
}

variable "deletion_protection" {
  description = "Protect the load balancer and the backups. Without it, terraform destroy deletes the bucket with all backups."
  type        = bool
  default     = false
}
