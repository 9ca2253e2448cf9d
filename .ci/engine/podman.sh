# shellcheck shell=bash
# Tests the image, both Compose files, the recipe for development, and a pool.
use_podman
export DOCKER_HOST=unix:///run/podman.sock
podman system service --time 0 "$DOCKER_HOST" >service.log 2>&1 &
on_failure() { for id in $(podman ps -aq); do podman logs --names --tail 10 "$id"; done; }

# Podman needs systemd to run health checks.
while sleep 3; do
  for id in $(podman ps -q --filter health=starting --filter health=unhealthy); do podman healthcheck run "$id" || true; done
done >/dev/null 2>&1 &

compose() { docker-compose --progress quiet "$@"; }
up() { timeout 300 docker-compose --progress quiet "$@" up --detach --wait --no-build --pull never; }
build() { podman build --pull-never --network=none "$@" >>"$WORK/podman.d/build.log"; }

echo "the image, with an arbitrary user, a CPU quota and the variables of a Service"
podman run -d --name one --user 1000680000:0 --cpus 0.5 --read-only \
  -e COFLUX_NODE_SERVICE_HOST=10.0.0.1 -e COFLUX_NODE_PORT=tcp://10.0.0.1:7777 coflux-node >/dev/null
await podman exec one coflux-node probe
expect '"slots": 5' podman exec one coflux nodes -o json
! prints 'WARN' podman logs one >/dev/null || fail "the node has logged a warning"
podman exec one sh -c 'sleep 1 & exit 0'
await prints '^0$' podman exec one pgrep -c -x sleep
podman stop one >/dev/null
expect '^0$' podman wait one

echo "three nodes, starting with the data of the Compose file of 0.3.0"
mkdir -p three/code
cp "$SOURCE/examples/sales.py" three/code/flow.py
git -C "$SOURCE" -c safe.directory='*' show e7d9da17:cmd/internal/dev/release/system/compose.yaml >three/compose.yaml
cd three || exit
for node in node{1..3}; do podman tag coflux-node "three-$node"; done
COFLUX_MESH_SECRET=$(openssl rand -hex 32) && export COFLUX_MESH_SECRET
up
await coflux submit flow/report 4 --result
run=$(submit flow/report 5)
await coflux runs result "$run"
# The steps from the guide.
compose stop
for node in node{1..3}; do
  podman volume create --label com.docker.compose.project=three --label "com.docker.compose.volume=$node" "three_$node" >/dev/null
  podman run --rm --user 0 --entrypoint cp --volumes-from "three-$node-1" -v "three_$node:/new" coflux-node -a /data/. /new
done
compose down
podman run --rm -e COFLUX_MESH_SECRET coflux-node init --env >.env
unset COFLUX_MESH_SECRET
cp "$WORK/archive/compose.yaml" .
export COFLUX_HOST=https://localhost:7777
for _ in 1 2; do
  up
  expect token coflux runs list
  await env "$(grep ^COFLUX_TOKEN= .env)" coflux runs result "$run"
  compose down
done
cd .. || exit

echo "a web application"
cp -R "$SOURCE/examples/compose" shop
cd shop || exit
build -t shop-node -t shop-web -t shop-dev-dev .
# This does what the entry point of the image postgres does.
mkdir ../postgres && cat >../postgres/start <<'END'
set -e
cd /usr/lib/postgresql/*/bin
export PGDATA=/var/lib/postgresql/data
if [ ! -f $PGDATA/PG_VERSION ]; then
  ./initdb --auth-host=scram-sha-256 --pwfile=<(echo "$POSTGRES_PASSWORD")
  echo 'host all all all scram-sha-256' >>$PGDATA/pg_hba.conf
  ./pg_ctl start -o "-h '' -k /tmp" && ./psql -h /tmp -f /docker-entrypoint-initdb.d/schema.sql && ./pg_ctl stop
fi
exec ./postgres -h '*' -k /tmp
END
cat >../postgres/Containerfile <<END
$(grep ^FROM Containerfile)
COPY start /
USER postgres
RUN mkdir -m 700 /var/lib/postgresql/data
STOPSIGNAL SIGINT
CMD ["bash", "/start"]
END
build -t "docker.io/library/$(awk '/image: postgres/ { print $2 }' compose.yaml)" ../postgres
expect 'required variable' compose config
{ podman run --rm coflux-node init --env && echo "POSTGRES_PASSWORD=$(openssl rand -hex 16)"; } >.env
up
! prints 'cfl[xj]_' compose logs >/dev/null || fail "a token is in the logs"
order=$(curl -fsS -X PUT localhost:8000/orders/7/1000)
await prints '"cents": *1200' curl -fsS localhost:8000/invoices/7
compose stop node
expect '503' curl -sS -o /dev/null -w '%{http_code}' -X PUT localhost:8000/orders/8/1000
compose down
up
[ "$(curl -fsS -X PUT localhost:8000/orders/7/1000)" = "$order" ] || fail "the mesh has forgotten the order"
expect '"cents": *1200' curl -fsS localhost:8000/invoices/7
compose down

echo "development in a container"
unset COFLUX_HOST
rm .env
expect '1 passed' compose -f compose.dev.yaml run --rm --pull never dev pytest
up -f compose.dev.yaml
# The kernel reports no change of the mounted directory when its file is written through another link.
ln billing.py ../billing.py
await prints '^1200$' coflux submit --result billing/invoice '"7"' 1000
printf '\n\n@coflux.workflow()\ndef added() -> None: ...\n' >>../billing.py
await prints billing/added coflux workflows list
compose -f compose.dev.yaml down
cd .. || exit

live_jobs() {
  podman ps --filter name=coflux-cluster --format 'job {{.Names}}'
  podman ps --all --filter name=coflux-cluster --quiet
}
public_text() { podman ps --all --no-trunc; }
pause_engine() {
  echo 'not TOML' >launcher.conf
  "$@"
  cp "$CONTAINERS_CONF" launcher.conf
}
start_mesh
use_pool podman.toml
cp "$CONTAINERS_CONF" launcher.conf
set_launcher_env "CONTAINERS_CONF=$PWD/launcher.conf"
check_pool
sed -i 's/^image = .*/image = "missing"/' pools/podman.toml
expect 'failed +submit .*image not known' coflux pools check pools/podman.toml
