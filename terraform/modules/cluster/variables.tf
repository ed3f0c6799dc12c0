variable "name" {
  description = "Name of the cluster. Nodes refuse others of another name, and a data volume belongs to one name for ever."
  type        = string

  validation {
    condition     = can(regex("^[a-z][a-z0-9-]{0,23}$", var.name))
    error_message = "name must begin with a letter and have at most 24 lower-case letters, digits and dashes: load balancers take no more."
  }
}

variable "vpc_id" {
  description = "The VPC of the subnets."
  type        = string
}

variable "subnets" {
  description = "Where nodes run: private subnet by availability zone, such as { \"eu-central-1a\" = \"subnet-0a…\" }. One node can be lost with its zone; three zones are the shape this is made for."
  type        = map(string)

  validation {
    condition     = length(var.subnets) >= 1 && alltrue([for zone, subnet in var.subnets : can(regex("^[a-z]{2,4}(-[a-z]+)+-[0-9][a-z]$", zone))])
    error_message = "subnets must map availability zones (eu-central-1a) to subnet ids."
  }
}

variable "load_balancer_subnets" {
  description = "Where the load balancer listens, by zone. Default: the subnets of the nodes."
  type        = map(string)
  default     = null
}

variable "instance_type" {
  description = "Type of the instances. The estimates of clawd cost assume a t3.medium, which has 2 vCPU and 4 GiB."
  type        = string
  default     = "t3.medium"

  validation {
    condition     = can(regex("^[a-z][a-z0-9-]*\\.[a-z0-9-]+$", var.instance_type))
    error_message = "instance_type must look like t3.medium."
  }
}

variable "cpu_credits" {
  description = "What a burstable instance does when its credits are used up: 'unlimited' pays for more (about $0.05 per vCPU hour), 'standard' slows down to the baseline (20 % of each vCPU for t3.medium). Ignored for other instance types."
  type        = string
  default     = "unlimited"

  validation {
    condition     = contains(["unlimited", "standard"], var.cpu_credits)
    error_message = "cpu_credits must be unlimited or standard."
  }
}

variable "image_id" {
  description = "AMI ID, or resolve:ssm:PARAMETER. Default: the newest Amazon Linux 2023 at the time of the plan, so an apply replaces the nodes after AWS has published a new image. Another image needs systemd, cloud-init, curl, e2fsprogs and the AWS CLI."
  type        = string
  default     = null

  validation {
    condition     = var.image_id == null || can(regex("^(ami-[0-9a-f]{8,17}|resolve:ssm:.+)$", var.image_id))
    error_message = "image_id must be an AMI id (ami-…) or resolve:ssm:PARAMETER."
  }
}

variable "architecture" {
  description = "Of the default image; must fit the instance type and the package."
  type        = string
  default     = "x86_64"

  validation {
    condition     = contains(["x86_64", "arm64"], var.architecture)
    error_message = "architecture must be x86_64 or arm64."
  }
}

variable "package_url" {
  description = "Where the clawd package is, https:// or s3://. Instances need a way there."
  type        = string

  validation {
    condition     = can(regex("^(https|s3)://.+\\.(rpm|deb)$", var.package_url))
    error_message = "package_url must be an https:// or s3:// address of an .rpm or .deb."
  }
  validation {
    condition     = var.image_id != null || !endswith(var.package_url, ".deb")
    error_message = "The default image, Amazon Linux, cannot install a .deb: use the .rpm, or set image_id."
  }
}

variable "package_sha256" {
  description = "SHA-256 of the package; an instance installs nothing else."
  type        = string

  validation {
    condition     = can(regex("^[0-9a-f]{64}$", var.package_sha256))
    error_message = "package_sha256 must be 64 hex digits, as sha256sum prints them."
  }
}

variable "size" {
  description = "How many nodes: at first and at least (min), and at most (max). Each possible node has a data volume."
  type        = object({ min = number, max = number })
  default     = { min = 3, max = 3 }

  validation {
    condition     = var.size.min >= 1 && var.size.max >= var.size.min && var.size.max <= 48 && floor(var.size.min) == var.size.min && floor(var.size.max) == var.size.max
    error_message = "size must be whole numbers with 1 <= min <= max <= 48."
  }
}

variable "target_requests_per_node" {
  description = "Requests per second and node that scaling aims at. Without it the number of nodes stays at size.min."
  type        = number
  default     = null

  validation {
    condition     = var.target_requests_per_node == null || try(var.target_requests_per_node > 0, false)
    error_message = "target_requests_per_node must be above 0."
  }
  validation {
    condition     = var.target_requests_per_node == null || var.size.max > var.size.min
    error_message = "target_requests_per_node needs room to scale: size.max above size.min."
  }
}

variable "edge" {
  description = "Edge nodes, which have no data volume and share the calls of the API, check and envoy with the full nodes. The group keeps its mean CPU load at target_cpu percent. instance_type defaults to that of the full nodes, and must have their architecture; a burstable type has unlimited credits. settings apply on top of the common ones."
  type        = object({ min = optional(number, 2), max = number, target_cpu = optional(number, 50), instance_type = optional(string), settings = optional(any, {}) })
  default     = null

  validation {
    condition     = var.edge == null || try(var.edge.min >= 1 && var.edge.max >= var.edge.min && floor(var.edge.min) == var.edge.min && floor(var.edge.max) == var.edge.max, false)
    error_message = "edge must have whole numbers with 1 <= min <= max: an empty group has no CPU load, and would never grow."
  }
  validation {
    condition     = var.edge == null || try(var.edge.target_cpu >= 10 && var.edge.target_cpu <= 90, false)
    error_message = "edge.target_cpu must be a percentage from 10 to 90."
  }
  validation {
    condition     = try(var.edge.instance_type, null) == null || can(regex("^[a-z][a-z0-9-]*\\.[a-z0-9-]+$", var.edge.instance_type))
    error_message = "edge.instance_type must look like c7i.large."
  }
  validation {
    condition     = var.edge == null || try(alltrue([for setting in keys(var.edge.settings) : !can(regex("^(role|cluster|default_policy|(http|peer|gossip|check|envoy)_addr)$", setting))]), false)
    error_message = "edge.settings must be a map without role, cluster, default_policy and the addresses of listeners: set them for all nodes, in settings or gateways."
  }
  validation {
    condition     = var.edge == null || var.target_requests_per_node == null
    error_message = "With edge nodes, the number of full nodes is fixed: remove target_requests_per_node."
  }
}

variable "volume" {
  description = "The gp3 data volume of each node. It is encrypted, and survives the instance."
  type        = object({ size = optional(number, 20), iops = optional(number, 3000), throughput = optional(number, 125) })
  default     = {}

  validation {
    condition     = var.volume.size >= 4 && var.volume.size <= 16384
    error_message = "volume.size must be 4 to 16384 GiB."
  }
  validation {
    condition     = var.volume.iops >= 3000 && var.volume.iops <= 80000 && var.volume.iops <= 500 * max(var.volume.size, 6)
    error_message = "volume.iops of gp3 must be 3000 to 80000, and at most 500 per GiB."
  }
  validation {
    condition     = var.volume.throughput >= 125 && var.volume.throughput <= 2000 && var.volume.throughput <= var.volume.iops / 4
    error_message = "volume.throughput of gp3 must be 125 to 2000 MiB/s, and at most a quarter of iops."
  }
}

variable "final_snapshot" {
  description = "Keep a snapshot of each data volume that Terraform deletes."
  type        = bool
  default     = true
}

variable "kms_key_arn" {
  description = "Key for volumes and parameters. Its key policy must let the role AWSServiceRoleForAutoScaling use it and create grants, or no instance starts. Default: the account's own keys for EBS and SSM."
  type        = string
  default     = null

  validation {
    condition     = var.kms_key_arn == null || can(regex("^arn:[a-z-]+:kms:", var.kms_key_arn))
    error_message = "kms_key_arn must be the ARN of a KMS key."
  }
}

variable "authentication" {
  description = "How nodes know each other: 'certificates' of one authority (clawd ca), one for each data volume, or a 'secret' that all have."
  type        = string
  default     = "certificates"

  validation {
    condition     = contains(["certificates", "secret"], var.authentication)
    error_message = "authentication must be certificates or secret."
  }
}

variable "node_tls" {
  description = "Nodes speak TLS themselves, with the certificate credentials.server. With certificate_arn the load balancer has one of its own and speaks TLS with the nodes, without it passes TLS through."
  type        = bool
  default     = false
}

variable "credentials" {
  description = "What nodes authenticate with, as terraform/credentials makes it: gossip_key (base64 of 32 bytes), admin_key (clawd key new), peer_ca and peers (certificate and key by slot, 'eu-central-1a-0') or peer_secret, server and edge (each a certificate and its key). They go to SecureString parameters, and are kept neither in the plan nor in the state."
  type = object({
    gossip_key  = optional(string)
    admin_key   = optional(string)
    peer_secret = optional(string)
    peer_ca     = optional(string)
    peers       = optional(map(object({ certificate = string, key = string })), {})
    server      = optional(object({ certificate = string, key = string }))
    edge        = optional(object({ certificate = string, key = string }))
  })
  default   = {}
  sensitive = true
  ephemeral = true

  validation {
    condition     = !var.create_parameters || can(regex("^[A-Za-z0-9+/]{43}=\\s*$", var.credentials.gossip_key))
    error_message = "credentials.gossip_key must be the base64 form of 32 bytes: openssl rand -base64 32. Nodes do not gossip in clear."
  }
  validation {
    condition     = !var.create_parameters || var.insecure || can(regex("^(ock_[A-Za-z0-9_-]+\\s*)+$", var.credentials.admin_key))
    error_message = "credentials.admin_key must have keys of clawd key new, one per line: without one nothing authenticates callers."
  }
  validation {
    condition     = !var.create_parameters || var.insecure || var.authentication != "secret" || try(length(var.credentials.peer_secret) >= 32, false)
    error_message = "credentials.peer_secret must have 32 bytes or more: openssl rand -base64 32."
  }
  validation {
    condition     = !var.create_parameters || var.insecure || var.authentication != "certificates" || can(regex("^-----BEGIN CERTIFICATE-----", var.credentials.peer_ca))
    error_message = "credentials.peer_ca must be the certificate of the nodes' authority in PEM form: clawd ca init."
  }
  validation {
    condition = !var.create_parameters || var.insecure || var.authentication != "certificates" || alltrue([
      for pair in setproduct(keys(var.subnets), range(ceil(var.size.max / length(var.subnets)))) : can(regex("^-----BEGIN CERTIFICATE-----", var.credentials.peers["${pair[0]}-${pair[1]}"].certificate))
    ])
    error_message = "credentials.peers needs a certificate and key for every data volume: ZONE-0, ZONE-1 and so on, ceil(size.max / zones) of them in each zone. terraform/credentials makes them."
  }
  validation {
    condition     = !var.create_parameters || !var.node_tls || can(regex("^-----BEGIN CERTIFICATE-----", var.credentials.server.certificate))
    error_message = "credentials.server must be the certificate and key of the API in PEM form when node_tls is set: clawd ca issue --for server."
  }
  validation {
    condition     = !var.create_parameters || var.insecure || var.authentication != "certificates" || var.edge == null || can(regex("^-----BEGIN CERTIFICATE-----", var.credentials.edge.certificate))
    error_message = "credentials.edge must be the certificate and key that all edge nodes share: terraform/credentials --edge makes them."
  }
}

variable "credentials_version" {
  description = "Raise it to have changed credentials written. Nodes read them within a quarter of an hour; the operations page says how each is rotated."
  type        = number
  default     = 1
}

variable "create_parameters" {
  description = "Write credentials to parameters. Otherwise they have to be there, by the names of the output 'parameters'."
  type        = bool
  default     = true
}

variable "parameter_prefix" {
  description = "What the names of the parameters begin with. Default: /clawd/NAME."
  type        = string
  default     = null

  validation {
    condition     = var.parameter_prefix == null || can(regex("^/[A-Za-z0-9._/-]*[A-Za-z0-9._-]$", var.parameter_prefix))
    error_message = "parameter_prefix must begin with a slash and not end with one."
  }
}

variable "secrets" {
  description = "More files for the nodes, by name, each with the SecureString parameter it is read from, such as a client authority for settings.tls_client_ca_file. A node finds them in /run/clawd-aws. If clients need certificates, add client.crt and client.key for the scripts on the node."
  type        = map(string)
  default     = {}

  validation {
    condition     = alltrue([for file, parameter in var.secrets : can(regex("^[a-z0-9._-]+$", file)) && can(regex("^/[A-Za-z0-9._/-]+$", parameter)) && !contains(["gossip.key", "admin.key", "peer.secret", "peer-ca.crt", "peer.crt", "peer.key", "server.crt", "server.key"], file)])
    error_message = "secrets must map file names (lower case, none of those that credentials are written to) to parameter names that begin with a slash."
  }
}

variable "settings" {
  description = "Lines of clawd.yaml on top of the module's, as 'clawd serve --help' lists them with '_' for '-'."
  type        = any
  default     = {}
}

variable "policies" {
  description = "Policies with the fields of the API. The nodes store them within five minutes, and revert changes that were made in another way."
  type        = any
  default     = null

  validation {
    condition     = var.policies == null || can(concat(var.policies, []))
    error_message = "policies must be a list."
  }
}

variable "pools" {
  description = "Pools, in the same way as policies."
  type        = any
  default     = null

  validation {
    condition     = var.pools == null || can(concat(var.pools, []))
    error_message = "pools must be a list."
  }
}

variable "prices" {
  description = "Prices, in the same way as policies."
  type        = any
  default     = null

  validation {
    condition     = var.prices == null || can(concat(var.prices, []))
    error_message = "prices must be a list."
  }
}

variable "prune" {
  description = "Delete stored policies, pools and prices that are missing from their list. A list that is null prunes nothing."
  type        = bool
  default     = false
}

variable "backup" {
  description = "Scheduled backups to s3://BUCKET/PREFIX. The bucket must exist in the region of the cluster, and use the keys of S3 or kms_key_arn."
  type        = object({ to = string, interval = optional(string, "1h"), retention = optional(string, "168h") })
  default     = null

  validation {
    condition     = var.backup == null || can(regex("^s3://[a-z0-9][a-z0-9.-]+(/[^*?]*)?$", var.backup.to))
    error_message = "backup.to must have the form s3://BUCKET/PREFIX."
  }
}

variable "restore" {
  description = "A new cluster starts from this backup, s3://BUCKET/PREFIX/NAME-TIME.tar.gz, unless it is older than max_age. Nodes that have data ignore it."
  type        = object({ from = string, max_age = optional(string, "24h") })
  default     = null

  validation {
    condition     = var.restore == null || can(regex("^s3://[a-z0-9][a-z0-9.-]+/[^*?]+\\.tar\\.gz$", var.restore.from))
    error_message = "restore.from must name one backup, s3://BUCKET/PREFIX/NAME-TIME.tar.gz: clawd backup --list shows them."
  }
}

variable "gateway" {
  description = "Makes the cluster a company's gateway on port 443, and moves the API to 8443. providers names the SecureString parameter with each provider's API key, and urls the address of a provider that has no fixed one. members_only refuses all keys but those of members. cidrs may call the gateway, in addition to the callers of the API."
  type        = object({ providers = map(string), urls = optional(map(string), {}), members_only = optional(bool), contact = optional(string), cidrs = optional(list(string), []) })
  default     = null

  validation {
    condition     = var.gateway == null || try(length(var.gateway.providers) > 0 && alltrue([for name, parameter in var.gateway.providers : can(regex("^[a-z0-9_-]+=/[A-Za-z0-9._/-]+$", "${name}=${parameter}"))]), false)
    error_message = "gateway.providers must map providers to the names of parameters, such as { openai = \"/llm/openai\" }."
  }
  validation {
    condition = can(var.settings.sidecar_model) || alltrue([
      for name in setsubtract(try(keys(var.gateway.providers), []), try(keys(var.gateway.urls), [])) :
      contains(split(" ", "anthropic baseten bedrock cerebras cohere dashscope deepinfra deepseek fireworks_ai gemini groq minimax mistral moonshot nebius novita ollama openai openrouter perplexity sambanova together vercel_ai_gateway voyage xai zai"), name)
    ])
    error_message = "clawd knows no URL for one of gateway.providers: add it to gateway.urls."
  }
  validation {
    condition     = alltrue([for name, url in try(var.gateway.urls, {}) : can(var.gateway.providers[name]) && can(regex("^https?://[^/@?#, ][^@?#, ]*$", url))])
    error_message = "gateway.urls must map names of gateway.providers to http or https URLs without user, query and fragment."
  }
  validation {
    condition     = var.gateway == null || !var.insecure
    error_message = "A gateway needs API keys and TLS: remove insecure."
  }
  validation {
    condition     = var.gateway == null || !anytrue([for name, port in var.gateways : name == "sidecar" || contains([8088, 8443], port)])
    error_message = "gateway uses the sidecar and the ports 8088 and 8443: remove them from gateways."
  }
}

variable "gateways" {
  description = "Further ports of the load balancer, such as { sidecar = 8088, redis = 6379, check = 8090, envoy = 8083 }. They have the callers, keys and TLS of the API."
  type        = map(number)
  default     = {}

  validation {
    condition     = length(setsubtract(keys(var.gateways), ["sidecar", "redis", "check", "envoy"])) == 0
    error_message = "gateways can have the keys sidecar, redis, check and envoy."
  }
  validation {
    condition     = length(distinct(values(var.gateways))) == length(var.gateways) && alltrue([for port in values(var.gateways) : port >= 1024 && port <= 65535 && !contains([8080, 8081, 7946], port)])
    error_message = "Each gateway needs its own port from 1024 to 65535, other than 8080, 8081 and 7946."
  }
}

variable "insecure" {
  description = "Nodes know neither their callers nor each other: security groups are all there is. For a trial in a network of your own."
  type        = bool
  default     = false

  validation {
    condition     = var.insecure || var.certificate_arn != null || var.node_tls
    error_message = "API keys must not travel in clear: give certificate_arn, or set node_tls. For a trial in a network of your own set insecure."
  }
}

variable "api_cidrs" {
  description = "IPv4 ranges that may call the API through the load balancer."
  type        = list(string)
  default     = []

  validation {
    condition     = alltrue([for cidr in var.api_cidrs : can(cidrhost(cidr, 0))])
    error_message = "api_cidrs must be IPv4 ranges such as 10.0.0.0/8."
  }
}

variable "api_security_groups" {
  description = "Security groups whose members may call the API, by a name of your choice."
  type        = map(string)
  default     = {}
}

variable "metrics_security_groups" {
  description = "Security groups whose members may scrape the nodes, by a name of your choice."
  type        = map(string)
  default     = {}
}

variable "certificate_arn" {
  description = "ACM certificate of the load balancer, which makes the API TLS on port 443. Without it nodes have to (node_tls), or the API is plain HTTP on port 80 (insecure)."
  type        = string
  default     = null

  validation {
    condition     = var.certificate_arn == null || can(regex("^arn:[a-z-]+:(acm|iam):", var.certificate_arn))
    error_message = "certificate_arn must be the ARN of a certificate."
  }
}

variable "api_host" {
  description = "Name in the certificate of the API, for the outputs. Point it to dns_name. Default: the name of the load balancer."
  type        = string
  default     = null
}

variable "public" {
  description = "Give the load balancer public addresses."
  type        = bool
  default     = false

  validation {
    condition     = !var.public || !var.insecure
    error_message = "A public load balancer needs insecure = false: nothing would authenticate callers."
  }
  validation {
    condition     = !var.public || var.load_balancer_subnets != null
    error_message = "A public load balancer needs load_balancer_subnets, which are public."
  }
}

variable "preserve_client_ip" {
  description = "Let the nodes see the address of each caller, for their logs and their limit of connections per address. Set it to false if many connections come through one NAT gateway, because some of them would fail."
  type        = bool
  default     = true
  nullable    = false
}

variable "egress_cidrs" {
  description = "Where nodes may connect to: AWS's APIs, the package and the providers of a gateway, on port 443 and the ports of gateway.urls. Narrow it when the VPC has endpoints for them."
  type        = list(string)
  default     = ["0.0.0.0/0"]
}

variable "session_manager" {
  description = "Let operators open a shell by SSM Session Manager. There is no SSH."
  type        = bool
  default     = true
}

variable "permissions_boundary" {
  description = "ARN of the policy that bounds the nodes' role."
  type        = string
  default     = null
}

variable "alarm_actions" {
  description = "ARNs that alarms notify, such as an SNS topic."
  type        = list(string)
  default     = []
}

variable "deletion_protection" {
  description = "Refuse to delete the load balancer. Apply false before terraform destroy, which otherwise removes the nodes and then fails."
  type        = bool
  default     = true
}

variable "tags" {
  description = "Tags of everything that is created."
  type        = map(string)
  default     = {}

  validation {
    condition     = length(setintersection(keys(var.tags), ["clawd-cluster", "clawd-role", "Name"])) == 0
    error_message = "tags must leave clawd-cluster, clawd-role and Name to the module: nodes find each other and their volumes by them."
  }
}
