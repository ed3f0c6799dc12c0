#!/usr/bin/env bash
# Prints a directory in .tools/ that has the pinned libraries for Redis, after installing them if it does not exist yet.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../.." && pwd)
dir=$root/.tools/redis-clients-$(cat "$0" "$here/pom.xml" | sha256sum | cut -c1-12)
"$root/tools/need.sh" redis-cli=redis-tools redis-server=redis-server mvn=maven java=default-jdk-headless node=nodejs npm=npm \
	prometheus-redis-exporter=prometheus-redis-exporter >&2
if [ ! -e "$dir/made" ]; then
	echo "tools: installing client libraries of Redis into .tools/" >&2
	rm -rf "$dir" && mkdir -p "$dir"
	"$root/tools/need-venv.sh" >&2
	python3 -m venv "$dir/python"
	"$dir/python/bin/pip" install --quiet --no-compile redis==8.2.1 limits==5.8.0 django==5.2.20 django-ratelimit==4.1.0 django-redis==7.0.0 >&2 &
	python=$!
	npm install --prefix "$dir" --silent --no-audit --no-fund --ignore-scripts ioredis@6.2.0 redis@6.4.0 rate-limiter-flexible@11.7.1 \
		express@5.3.0 express-rate-limit@8.7.6 rate-limit-redis@6.0.1 fastify@5.12.10 @fastify/rate-limit@11.3.0 \
		@nestjs/{common,core,platform-express}@11.2.14 @nestjs/throttler@6.8.0 @nest-lab/throttler-storage-redis@1.2.0 \
		reflect-metadata@0.2.2 rxjs@7.8.2 redlock@4.2.0 redlock5@npm:redlock@5.0.0-beta.2 connect-redis@9.0.0 express-session@1.19.0 >&2 &
	node=$!
	mvn --quiet --batch-mode -f "$here/pom.xml" dependency:build-classpath -Dmdep.outputFile="$dir/classpath" >&2
	mvn --quiet --batch-mode -f "$here/pom.xml" dependency:copy -Dartifact=org.springframework.cloud:spring-cloud-gateway-server:4.3.0 \
		-Dmdep.stripVersion -DoutputDirectory="$dir" >&2
	wait "$python"
	wait "$node"
	touch "$dir/made"
fi
cp "$here"/*.mjs "$dir/" # Node.js looks for libraries next to the program
echo "$dir"
