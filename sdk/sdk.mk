# The checks of the clients; included by the Makefile.

##@ Check the SDKs

sdk-python: build ## Tests against real nodes; SDKARGS="-k outage" selects. long: under each installed Python. search: new cases, the newest frameworks
	@tools/need.sh prometheus=prometheus promtool=prometheus openssl=openssl python3=python3 node=nodejs
	@sdk/python/scripts/venv.sh
ifeq ($(FORM),long)
	@sdk/python/scripts/pythons.sh $(SDKARGS)
else ifeq ($(FORM),search)
	@HYPOTHESIS_PROFILE=random sdk/python/scripts/test.sh -m hypothesis --hypothesis-seed $(FIRST_SEED) -o faulthandler_timeout=2400
	@sdk/python/scripts/latest.sh $(SDKARGS)
else
	@sdk/python/scripts/test.sh $(SDKARGS)
endif

sdk-typescript: build ## Tests against real nodes
	@tools/need.sh node=nodejs npm=npm
	@sdk/typescript/scripts/test.sh

sdk-platforms: build ## The TypeScript SDK with npm 11 and 12, OpenClaw, workerd, Node.js, Deno and Bun (root)
	@tools/need.sh node=nodejs npm=npm unshare=util-linux ip=iproute2 openssl=openssl
	@sdk/typescript/scripts/guides.sh openclaw run workerd
	@sdk/typescript/scripts/platforms.sh

servers-test: build ## One service under gunicorn, uvicorn, Flask, Celery and Next.js, while nodes fail (root)
	@SERVERS=1 test/callers/run.sh -test.short

sdk-fastly: build ## The example for Fastly Compute, with Fastly's compiler and local runtime, which the first run builds (cargo)
	@tools/need.sh node=nodejs npm=npm
	@sdk/typescript/scripts/fastly.sh

sdk-mutants: build ## Plant known bugs in both SDKs, one at a time; their tests must catch each
	@tools/need.sh python3=python3 node=nodejs npm=npm
	@sdk/python/scripts/venv.sh
	@PATH="$$(sdk/typescript/scripts/install.sh):$$PATH" sdk/mutants.py

clients-test: build ## Clients generated from openapi.yaml for Java, Go and Python, and the programs of the guides to a login and to recipes
	@tools/need.sh python3=python3 node=nodejs npm=npm javac=default-jdk-headless mvn=maven
	@test/clients/run.sh $(SDKARGS)
