# Everything a developer types. `make help` lists it.

.PHONY: help lint check test test-long test-all soak release-check test-install test-platform test-clients test-keycloak test-chart chart build run stop bench clean

MINUTES ?= 30

help: ## list these targets
	@grep -E '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 20

lint: build ## check types, formatting, lint rules and dead code
	npm run -s format
	npm run -s lint
	npm run -s dead

check: lint ## lint, then run the quick tests
	npm run -s test -- --quick --short

test: lint ## check, plus each area on real brokers
	npm run -s test -- --short

test-long: build ## only the long tests, which test leaves out
	npm run -s test -- --long

test-all: lint ## test and test-long in one run
	npm run -s test

soak: build ## long tests, fresh seeds, torture and network partitions for MINUTES (30)
	npm run -s soak -- --minutes $(MINUTES)

release-check: build ## each suite once, the kept seeds and fresh ones; continues where it stopped. Some jobs: JOBS="torture compat"
	bash scripts/with-node.sh 26 node --enable-source-maps build/test/soak/release/main.js $(JOBS)

test-install: build ## install the last commit into an empty project and use it
	node --enable-source-maps --test-reporter=spec build/test/system/package/main.js

test-platform: build ## an hour of 80 services on the installed package; shorter: ARGS="--minutes 12"
	node --enable-source-maps build/test/system/platform/main.js $(ARGS)

test-clients: build ## Kafka clients in other languages; some of them: PARTS="kcat sasl"
	node --enable-source-maps --test-reporter=spec build/test/system/clients/main.js $(PARTS)

test-keycloak: build ## the manual's OIDC recipe, against a real Keycloak
	node --enable-source-maps --test-reporter=spec build/test/system/keycloak/main.js

test-chart: build ## the Helm chart, on a Kubernetes control plane with real brokers; some of it: PARTS=values
	node --enable-source-maps build/test/system/chart/main.js $(PARTS)

chart: build ## regenerate deploy/kubernetes.yaml, and the chart's alert rules and keys
	node scripts/chart.mjs

build: node_modules/.package-lock.json ## install what is missing, and build
	npm run -s build

node_modules/.package-lock.json: package.json package-lock.json
	@bash scripts/check-node.sh
	@echo "running npm ci, which replaces node_modules: it is missing or older than the package files"
	@npm ci --no-audit --no-fund --loglevel=error

run: ## start a clean local cluster and run a smoke test
	bash run_cluster.sh

stop: ## stop it
	bash run_cluster.sh stop

.PHONY: cluster-up cluster-bootstrap cluster-down cluster-test-logs

cluster-up: build ## start three Walrus nodes on ports 9091-9093
	bash scripts/walrus-cluster.sh up

cluster-bootstrap: ## wait until they are ready
	bash scripts/walrus-cluster.sh bootstrap

cluster-down: ## stop them
	bash scripts/walrus-cluster.sh down

cluster-test-logs: build ## test Walrus nodes; also -rollover, -resilience, -recovery, -stress, -multi-topic
	node --enable-source-maps --test-reporter=spec build/test/system/cluster/walrus.test.js

$(addprefix cluster-test-,rollover resilience recovery stress multi-topic): cluster-test-%: build
	node --enable-source-maps --test-reporter=spec --test-name-pattern='^$*:' build/test/system/cluster/walrus.soak.js

bench: build ## all benchmarks; one of them: npm run bench -- append
	npm run -s bench -- all

clean: ## remove what was built and the local cluster's data
	bash run_cluster.sh clean
	bash scripts/walrus-cluster.sh down >/dev/null
	rm -rf build coverage .walrus_cluster
