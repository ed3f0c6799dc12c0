variable "name" {
  description = "Name of the cluster and of all around it."
  type        = string
  default     = "prod"
}

variable "region" {
  description = "Where to build."
  type        = string
  default     = "eu-central-1"
}

variable "zones" {
  description = "Zones of the region."
  type        = list(string)
  default     = ["eu-central-1a", "eu-central-1b", "eu-central-1c"]
}

variable "certificate_arn" {
  description = "ACM certificate of the name that callers use."
  type        = string
}

variable "package_url" {
  description = "Where you put the clawd package."
  type        = string
}

variable "package_sha256" {
  description = "Its SHA-256."
  type        = string
}

variable "credentials_dir" {
  description = "What terraform/credentials made."
  type        = string
  default     = "./credentials"
}

variable "alarm_actions" {
  description = "SNS topics that alarms go to."
  type        = list(string)
  default     = []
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

variable "alertmanagers" {
  description = "Alertmanagers that receive the alerts of clawd, as http://HOST:PORT."
  type        = list(string)
  default     = []
}
