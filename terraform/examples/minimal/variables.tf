variable "region" {
  description = "Where to build."
  type        = string
  default     = "eu-central-1"
}

variable "vpc_id" {
  description = "Your VPC."
  type        = string
}

variable "subnets" {
  description = "Private subnets of it, by zone."
  type        = map(string)
}

variable "api_cidrs" {
  description = "Who may call: usually the range of the VPC."
  type        = list(string)
}

variable "package_url" {
  description = "Where you put the clawd package."
  type        = string
}

variable "package_sha256" {
  description = "Its SHA-256."
  type        = string
}

variable "certificate_arn" {
  description = "ACM certificate of the name that callers use."
  type        = string
}

variable "credentials_dir" {
  description = "What terraform/credentials made."
  type        = string
  default     = "./credentials"
}

variable "api_host" {
  description = "The name in that certificate. Point it to the output dns_name."
  type        = string
  default     = null
}

variable "deletion_protection" {
  description = "Apply false before terraform destroy."
  type        = bool
  default     = true
}
