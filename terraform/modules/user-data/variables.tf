variable "name" {
  description = "Name of the cluster: the value of the clawd-cluster tag and the name nodes give each other."
  type        = string
}

variable "group" {
  description = "Name of the autoscaling group the instance belongs to."
  type        = string
}

variable "edge" {
  description = "Whether the instance is an edge node, which has no data volume."
  type        = bool
  default     = false
}

variable "package_url" {
  description = "Where the clawd package (.rpm or .deb) is: https:// or s3://."
  type        = string
}

variable "package_sha256" {
  description = "SHA-256 of the package, in hex."
  type        = string
}

variable "secrets" {
  description = "Files the node needs, by name, with the SSM parameter each is read from, at boot and every quarter of an hour. {slot} in a parameter's name is the slot of the data volume. clawd is told to use gossip.key, admin.key, peer.secret, peer-ca.crt, peer.crt, peer.key, server.crt and server.key."
  type        = map(string)
}

variable "settings" {
  description = "Lines of clawd.yaml, on top of what the module sets."
  type        = any
  default     = {}
}

variable "insecure" {
  description = "Listen inside the VPC although callers are not authenticated."
  type        = bool
  default     = false
}

variable "launch_hook" {
  description = "Lifecycle hook that waits until the node is ready."
  type        = string
  default     = "ready"
}

variable "terminate_hook" {
  description = "Lifecycle hook that waits until the node has drained."
  type        = string
  default     = "drained"
}

variable "limits_parameter" {
  description = "SSM parameter with the input of clawd apply: --prune=true or --prune=false, a space, and the file as base64 of gzip."
  type        = string
  default     = null
}

variable "gateway" {
  description = "Makes the node a company's gateway. providers has the SSM parameter with the API key of each provider."
  type        = object({ url = string, port = number, providers = map(string), urls = optional(map(string), {}), members_only = optional(bool), contact = optional(string) })
  default     = null
}
