// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the API server's VIP on three control-plane nodes that the real kubeadm creates, with our images and the
 * unchanged manifest. Each test builds on the state that the previous one left.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect } from 'node:http2'
import { join } from 'node:path'
import { before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { CONTROL_PLANE_KEY_DIRECTORY, CONTROL_PLANE_STATE_DIRECTORY } from '../../src/model/node/control-plane.ts'
import { CHART_DIRECTORY } from '../../tools/generate/render-chart.ts'
import { readCgroupWorkingSetMb } from '../framework/apiserver/cgroup-limits.ts'
import { findPodMemoryCgroup } from '../framework/cluster/host-isolation.ts'
import { WEB_IMAGE } from '../framework/cluster/images.ts'
import { buildKubeadmMachines, type KubeadmMachines } from '../framework/cluster/kubeadm-machines.ts'
import type { KubeadmNode } from '../framework/cluster/kubeadm-node.ts'
import { mention } from '../framework/mention.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { getSandboxDirectory } from '../framework/netns/sandbox.ts'

const VIP = '192.168.1.200'
const PEERS = ['192.168.1.11', '192.168.1.12', '192.168.1.13']
const MANIFEST = '/etc/kubernetes/manifests/metallb-control-plane.yaml'
const KEY = `${CONTROL_PLANE_KEY_DIRECTORY}/secretkey`
const MAX_WORKING_SET_MB = 80
/** A regression bound, 20 % above the worst measurement, which misses the target (docs/dev/benchmarks.md#memory). */
const MAX_WORKING_SET_BESIDE_CHART_MB = 97
const TIMEOUT_MS = 120_000
/** Each attempt starts a process, so a shorter interval would take the CPU from the cluster. */
const RETRY_INTERVAL_MS = 500
/** The large list has this many ConfigMaps of 1 MB. */
const LIST_SIZE_MB = 20
const LIST_CLIENTS = 16
const IDLE_CONNECTIONS = 500
/** kube-apiserver closes a connection after 90 s without a request, and a slow machine needs longer for the lists. */
const KEEPALIVE_INTERVAL_MS = 30_000
const STATIC_PODS = 'kubectl -n kube-system get pods --no-headers -l app.kubernetes.io/name=metallb-control-plane'
const READY_STATIC_PODS = /^(?:metallb-control-plane-node-\d +2\/2 +Running +0 .*\n){3}$/

let directory: string
let machines: KubeadmMachines
let first: KubeadmNode
let joinCommand: string
before(async () => {
  directory = getSandboxDirectory() ?? assert.fail('this file must run in a sandbox')
  machines = await buildKubeadmMachines(directory)
  first = machines.nodes[0] ?? assert.fail('there is no node')
  await Promise.all(machines.nodes.map((node) => node.evictImagesFromPageCache()))
})

/** Runs a shell command on a node, and returns its stdout and stderr together. */
async function runOnNode(node: KubeadmNode, command: string): Promise<string> {
  return await node.runShell(`exec 2>&1; PATH=${machines.searchPath}; ${command}`)
}

/** Runs a shell command outside the cluster, with the kubeconfig that kubeadm wrote for the administrator. */
async function runOnClient(command: string): Promise<string> {
  const env = [
    'env',
    `--chdir=${directory}`,
    `HOME=${directory}`,
    'KUBECONFIG=admin.conf',
    `PATH=${machines.searchPath}`,
  ]
  return await machines.client.run([...env, 'bash', '-eo', 'pipefail', '-c', `exec 2>&1; ${command}`])
}

/** Repeats a command until it succeeds with an output that matches all patterns, and returns that output. */
async function waitForOutput(runCommand: () => Promise<string>, ...expected: readonly RegExp[]): Promise<string> {
  let last = ''
  return await pollUntil(
    async () => {
      const output = await runCommand().catch((error: unknown) => void (last = String(error)))
      if (output !== undefined && expected.every((pattern) => pattern.test(output))) return output
      last = output ?? last
      await sleep(RETRY_INTERVAL_MS)
      return undefined
    },
    () =>
      `expected ${expected.join(' and ')}, but the last output was:\n${last}\n${machines.nodes.map((node) => node.describe()).join('\n')}`,
    TIMEOUT_MS,
  )
}

async function runKubeadm(node: KubeadmNode, command: string): Promise<void> {
  const output = await runOnNode(node, command).catch((error: unknown) => {
    throw new Error(node.describe(), { cause: error })
  })
  assert.doesNotMatch(output, /WARNING.*(?:manifests|metallb|Port-)/)
  joinCommand ??= /kubeadm join [^]*?--certificate-key \w+/.exec(output)?.[0] ?? assert.fail(output)
}

/** Sends a signal to the process that listens on a TCP port of the node. */
async function signalListener(node: KubeadmNode, port: number, signal: string): Promise<void> {
  await runOnNode(node, String.raw`kill -${signal} $(ss --no-header -ltnp sport ${port} | grep -oP 'pid=\K\d+')`)
}

/** Waits until the node's kubelet renews its Lease, and checks that it is connected to the VIP. */
async function waitForKubeletHeartbeat(node: KubeadmNode): Promise<void> {
  const lease = `kubectl -n kube-node-lease get lease ${node.name} -o 'jsonpath={.spec.renewTime}'`
  const previous = await waitForOutput(() => runOnClient(lease), /Z$/)
  await waitForOutput(() => runOnClient(lease), new RegExp(`^(?!${previous}).*Z$`))
  await waitForOutput(() => runOnNode(node, `ss -tnp state established dst ${VIP}:6443`), /"kubelet"/)
}

/** Runs a command of our CLI, which must succeed, and joins the lines that it has wrapped. */
async function runPlugin(command: string): Promise<string> {
  return (await runOnClient(`kubectl metallb ${command}`)).replaceAll(/\s+/g, ' ')
}

/** Returns the node whose MAC address the client uses for the VIP. */
async function findOwner(): Promise<KubeadmNode> {
  const entry = await runOnClient(`kubectl get --raw /readyz; ip neighbor show ${VIP}`)
  return machines.nodes.find(({ host }) => entry.includes(host.config.mac)) ?? assert.fail(entry)
}

/** Returns a function that reads the working set of the node's Pod: both containers and the sandbox. */
async function openWorkingSet(node: KubeadmNode): Promise<() => number> {
  const hash = String.raw`{.metadata.annotations.kubernetes\.io/config\.hash}`
  const uid = await runOnClient(
    `kubectl -n kube-system get pod metallb-control-plane-${node.name} -o 'jsonpath=${hash}'`,
  )
  const cgroup = findPodMemoryCgroup(node.config.cgroup, uid) ?? assert.fail(`${node.name} has no cgroup of Pod ${uid}`)
  return () => readCgroupWorkingSetMb(cgroup)
}

function assertWorkingSet(what: string, sizeMb: number, maxMb = MAX_WORKING_SET_MB): void {
  process.stderr.write(`working set ${what}: ${sizeMb.toFixed(1)} MB\n`)
  assert.ok(sizeMb > 0 && sizeMb <= maxMb, `the working set ${what} is ${sizeMb} MB`)
}

test('kubeadm init succeeds with the VIP as its control-plane endpoint', async () => {
  await runOnNode(first, 'metallb control-plane key')
  await runOnNode(
    first,
    `metallb control-plane manifest --address ${VIP} --peers ${PEERS.join(',')} --file ${MANIFEST}`,
  )
  await runKubeadm(first, `kubeadm init --control-plane-endpoint ${VIP} --upload-certs`)
  await runOnNode(
    first,
    `cp /etc/kubernetes/admin.conf ${directory}/ && tar -cPf ${directory}/vip.tar ${KEY} ${MANIFEST}`,
  )
})

test('two control-plane nodes join through the VIP, with the same manifest and key', async () => {
  assert.match(joinCommand, new RegExp(`^kubeadm join ${VIP}:6443 `))
  for (const node of machines.nodes.slice(1)) {
    await runOnNode(node, `tar -xPf ${directory}/vip.tar`)
    await runKubeadm(node, joinCommand)
  }
})

test('kubectl uses the VIP, which is on no interface and is not the address of a Node', async () => {
  assert.match(await runOnClient('kubectl config view'), new RegExp(`server: https://${VIP}:6443`))
  await runOnClient(`kubectl wait --for=condition=Ready node --all --timeout=${TIMEOUT_MS}ms`)
  const addresses = await runOnClient(`kubectl get nodes -o 'jsonpath={..addresses[?(@.type!="Hostname")].address}'`)
  assert.deepEqual(addresses.split(' '), PEERS)
  for (const node of machines.nodes) {
    assert.ok(!(await runOnNode(node, 'ip address; ip route show table all')).includes(VIP))
  }
})

test('the kubelet of the owner works through the VIP', async () => {
  // Since version 1.33, kubeadm points only the kubelets of workers at the VIP.
  const owner = await findOwner()
  await runOnNode(owner, `sed -i 's|server: .*|server: https://${VIP}:6443|' /etc/kubernetes/kubelet.conf`)
  await signalListener(owner, 10_250, 'TERM')
  await waitForKubeletHeartbeat(owner)
})

test('each node has a ready mirror Pod that has not restarted', async () => {
  await waitForOutput(() => runOnClient(STATIC_PODS), READY_STATIC_PODS)
})

test('metallb control-plane status on a node shows the owner, and that each node uses its own API server', async () => {
  const owner = await findOwner()
  const rows = machines.nodes.map(({ name, host }) => `${host.config.address} +${name} +Ready +${name}\n`)
  const headline = mention(VIP, `owned by ${owner.name}`, '3 of 3', 'nodes active')
  const table = new RegExp(`\n${rows.join('')}$`)
  for (const node of machines.nodes) {
    await waitForOutput(() => runOnNode(node, 'metallb control-plane status'), headline, table)
  }
})

test(`the working set of each Pod is at most ${MAX_WORKING_SET_MB} MB`, async () => {
  for (const node of machines.nodes) assertWorkingSet(`on ${node.name}`, (await openWorkingSet(node))())
})

test('the VIP stays on its owner, whose kubelet keeps working, when the API server of the owner hangs', async () => {
  const owner = await findOwner()
  // A stopped server neither closes its connections nor drains them, so only our reset frees the kubelet.
  await signalListener(owner, 6443, 'STOP')
  await waitForKubeletHeartbeat(owner)
  await runOnClient('kubectl create configmap from-client')
  assert.equal((await findOwner()).name, owner.name)
  const status = () => runOnNode(owner, 'metallb control-plane status || echo "exit status $?"')
  await waitForOutput(status, new RegExp(`${owner.name} +Unresponsive +-\n[^]*exit status 1`))
})

test(`the working set stays at most ${MAX_WORKING_SET_MB} MB while the proxy has many connections and large lists`, async (t) => {
  // The API server of the owner still hangs, so its proxy carries all requests of the client.
  const owner = await findOwner()
  const readWorkingSetMb = await openWorkingSet(owner)
  let peakMb = 0
  const sampler = setInterval(() => (peakMb = Math.max(peakMb, readWorkingSetMb())), 20)
  t.after(() => clearInterval(sampler))
  // An anonymous request would make the API server close the connection.
  const token = (await runOnClient('kubectl create token default')).trim()
  const headers = { ':path': '/version', authorization: `Bearer ${token}` }
  // This process is a host on the nodes' network, too.
  for (let count = 0; count < IDLE_CONNECTIONS; count++) {
    const session = connect(`https://${VIP}:6443`, { rejectUnauthorized: false })
    const keepalive = setInterval(() => session.request(headers).resume(), KEEPALIVE_INTERVAL_MS)
    t.after(() => clearInterval(keepalive))
    t.after(() => session.destroy())
    await once(session, 'remoteSettings')
  }
  const items = Array.from({ length: LIST_SIZE_MB }, (_, index) => ({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: `large-${index}` },
    data: { text: randomBytes(500_000).toString('hex') },
  }))
  writeFileSync(join(directory, 'large.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  await runOnClient('kubectl create -f large.json')

  // Half of the clients stall before they read, so that a proxy without backpressure would buffer their lists.
  const list = 'kubectl --disable-compression get --raw /api/v1/namespaces/default/configmaps'
  const sizes = await Promise.all(
    Array.from({ length: LIST_CLIENTS }, (_, index) => runOnClient(`${list} | (sleep ${(index % 2) * 3}; wc -c)`)),
  )
  for (const size of sizes) assert.ok(Number(size) > LIST_SIZE_MB * 1e6, size)
  const metrics = await runOnNode(owner, 'curl -fsS http://127.0.0.1:7474/metrics')
  assert.ok(
    Number(/^metallb_control_plane_proxy_connections\S* (\d+)/m.exec(metrics)?.[1]) >= IDLE_CONNECTIONS,
    metrics,
  )
  assertWorkingSet(
    `at its peak, with ${IDLE_CONNECTIONS} connections and ${LIST_CLIENTS} lists of ${LIST_SIZE_MB} MB`,
    peakMb,
  )
})

test('the owner returns to its own API server when that works again', async () => {
  const owner = await findOwner()
  await signalListener(owner, 6443, 'CONT')
  const status = () => runOnNode(owner, 'metallb control-plane status')
  await waitForOutput(status, new RegExp(`${owner.name} +Ready +${owner.name}\n`))
})

test('the chart runs beside the static Pods, and gives the VIP to no Service', async () => {
  // kube-proxy runs as a process, because the image of kubeadm's add-on would also need nft and its libraries.
  for (const node of machines.nodes) node.startProxy()
  await runOnClient('kubectl taint nodes --all node-role.kubernetes.io/control-plane-')
  await runOnClient(`helm install metallb ${CHART_DIRECTORY} -n metallb-system --create-namespace --wait`)
  await runOnClient(`kubectl run web --image ${WEB_IMAGE}`)
  writeFileSync(join(directory, 'services.yaml'), POOL_AND_SERVICES)
  await waitForOutput(() => runOnClient('kubectl apply -f services.yaml'), /service\/web/)
  const getAddress = (name: string) => runOnClient(`kubectl get service ${name} -o 'jsonpath={.status..ip}'`)
  await waitForOutput(() => getAddress('web'), /^192\.168\.1\.201$/)
  await waitForOutput(() => runOnClient('curl -fsS -m 2 http://192.168.1.201:6443'), /"pod"/)
  const events = 'kubectl events --for service/wants-vip --types Warning'
  await waitForOutput(() => runOnClient(events), mention('AllocationFailed', VIP, 'VIP', 'API server'))
  assert.equal(await getAddress('wants-vip'), '')
})

const POOL_AND_SERVICES = `
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: lan, namespace: metallb-system}
spec: {addresses: [${VIP}-192.168.1.210]}
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: lan, namespace: metallb-system}
---
apiVersion: v1
kind: Service
metadata: {name: wants-vip, annotations: {metallb.io/loadBalancerIPs: ${VIP}}}
spec: {type: LoadBalancer, ports: [{port: 6443}]}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {type: LoadBalancer, selector: {run: web}, ports: [{port: 6443, targetPort: 8080}], externalIPs: [${VIP}]}
`

test(`the working set of each Pod is at most ${MAX_WORKING_SET_BESIDE_CHART_MB} MB beside the chart`, async () => {
  // It now includes about 45 MB of the Node.js binary, which the Pod has read first and shares with the chart's Pods.
  // That part grows further when those exit (docs/dev/benchmarks.md#memory).
  for (const node of machines.nodes) {
    assertWorkingSet(
      `on ${node.name} beside the chart`,
      (await openWorkingSet(node))(),
      MAX_WORKING_SET_BESIDE_CHART_MB,
    )
  }
})

test('a Service with the VIP in externalIPs does not capture the connections to the API server', async () => {
  for (const node of machines.nodes) {
    await waitForOutput(() => runOnNode(node, 'nft list table ip kube-proxy'), new RegExp(`${VIP} . tcp . 6443`))
    assert.equal(await runOnNode(node, 'kubectl --kubeconfig /etc/kubernetes/admin.conf get --raw /readyz'), 'ok')
  }
  assert.equal(await runOnClient('kubectl get --raw /readyz'), 'ok')
})

test('kubectl metallb status and doctor show the owner and the backends, and find no problem', async () => {
  await runOnClient(`kubectl delete service wants-vip; kubectl patch service web -p '{"spec": {"externalIPs": null}}'`)
  const owner = await findOwner()
  const headline = [VIP, `owned by ${owner.name}`, '3 of 3', 'nodes active', '3 of 3', 'API servers ready'] as const
  const rows = machines.nodes.flatMap(({ name, host }) => [`${host.config.address} ${name} Ready`, `used by ${name}`])

  await waitForOutput(() => runPlugin('status'), mention('CONTROL PLANE', ...headline, ...rows), /NODES 3 of 3/)
  await waitForOutput(() => runPlugin('doctor'), mention(...headline, ...rows, 'no problems found'))
})

test('the nftables agents of the VIP have no warning about the changes of kube-proxy and the other agent', async () => {
  for (const { name } of machines.nodes) {
    const log = await runOnClient(`kubectl -n kube-system logs metallb-control-plane-${name} -c nftables-agent`)
    assert.match(log, /^(?:.*"level":"info".*\n)+$/)
  }
})

test('helm uninstall removes the RBAC objects, and leaves the static Pods and the VIP working', async () => {
  const roles = 'kubectl get roles,rolebindings,clusterroles,clusterrolebindings --all-namespaces -o name'
  assert.match(await runOnClient(roles), /metallb/)
  await runOnClient('kubectl delete service web && helm uninstall metallb -n metallb-system --wait')
  await waitForOutput(() => runOnClient('kubectl -n metallb-system get pods'), /^No resources found/)
  assert.doesNotMatch(await runOnClient(roles), /metallb/)
  await runOnClient(`ip neighbor flush to ${VIP}`)
  await waitForOutput(() => runOnClient(STATIC_PODS), READY_STATIC_PODS)
})

test('the Pod removes its nftables table when its manifest is deleted', async () => {
  // The kubelet of the owner needs the VIP, so the next test's controllers must run on the other nodes.
  await runOnClient(`kubectl cordon ${(await findOwner()).name}`)
  for (const node of machines.nodes) await runOnNode(node, `rm ${MANIFEST}`)
  for (const node of machines.nodes) {
    await waitForOutput(
      () => runOnNode(node, 'nft list tables; ss -ltn sport 7474'),
      /^(?![^]*(?:metallb_control_plane|7474))/,
    )
    await runOnNode(node, `rm -r ${CONTROL_PLANE_KEY_DIRECTORY} ${CONTROL_PLANE_STATE_DIRECTORY}`)
  }
  await assert.rejects(runOnClient('kubectl --request-timeout 1s get --raw /readyz'))
})

test('the DaemonSet of the chart provides the VIP', async () => {
  const createKey = 'create secret generic vip-key --from-literal=secretkey=only-for-the-control-plane-nodes'
  await runOnClient(`kubectl --server https://${PEERS.at(-1)}:6443 -n metallb-system ${createKey}`)
  const values = `controlPlane.enabled=true,controlPlane.address=${VIP},controlPlane.peers={${PEERS.join(',')}},controlPlane.secretName=vip-key`
  const install = `helm install metallb ${CHART_DIRECTORY} -n metallb-system --set '${values}'`
  await runOnClient(`${install} --kube-apiserver https://${PEERS.at(-1)}:6443`)
  await waitForOutput(() => runOnClient('kubectl --request-timeout 2s get --raw /readyz'), /^ok$/)
  const headline = mention(VIP, `owned by ${(await findOwner()).name}`, 'nodes active', '3 of 3', 'API servers ready')
  await waitForOutput(() => runPlugin('status || true'), headline, /\b[23] of 3 nodes active/i)
})

test('the DaemonSet sees through its token that the API servers are ready, when they reject anonymous probes', async () => {
  await runOnClient('kubectl delete clusterrolebinding system:public-info-viewer')
  for (const peer of PEERS) await waitForOutput(() => runOnClient(`curl -sk https://${peer}:6443/readyz`), /Forbidden/)
  await sleep(2000) // The results of the earlier probes expire.
  await waitForOutput(
    () => runOnNode(first, 'metallb control-plane status || true'),
    mention('nodes active', '3 of 3', 'API servers ready'),
    /^(?![^]*AssumedReady)/,
  )
})
