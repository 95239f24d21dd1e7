// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `make bench-failover BENCH=leader-loss`. Three nodes each run the control plane, and the one that leads
 * kube-controller-manager loses power. The figures have no bound, because they depend mostly on Kubernetes.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { prepareHost } from '../../../demo/cluster/prepare-host.ts'
import { runDemo } from '../../../demo/run-demo.ts'
import { createDemoLogger } from '../../../demo/run-steps.ts'
import { CONTROL_PLANE_KEY_DIRECTORY } from '../../../src/model/node/control-plane.ts'
import { CHART_DIRECTORY } from '../../../tools/generate/render-chart.ts'
import { buildMetallbObject, buildPool, buildService } from '../../framework/apiserver/object-builders.ts'
import { buildKubeadmMachines, type KubeadmMachines } from '../../framework/cluster/kubeadm-machines.ts'
import type { KubeadmNode } from '../../framework/cluster/kubeadm-node.ts'
import type { ConnectionRecord } from '../../framework/connections/connections.ts'
import { findAddressesWonBy, retry } from '../../framework/lifecycle/fixture.ts'
import { formatReport } from '../report.ts'
import { MARGIN_MS, startClient } from './client.ts'
import { ECHO_PORT } from './cluster.ts'
import { cutPower, POWER_OFF_MS } from './faults.ts'
import { INGRESS_SERIES, OUTAGE_WINDOW_MS } from './opt-in-figures.ts'
import { buildSlowOrFailedFigure } from './outage-figures.ts'
import {
  buildTraefikObjects,
  installTraefik,
  TRAEFIK_SELECTORS,
  TRAEFIK_WORKLOADS,
  waitForBackends,
} from './traefik.ts'

type Cluster = KubeadmMachines & Readonly<{ directory: string }>
type Target = Readonly<{ name: string; ip: string; isHttp: true }>

const VIP = '192.168.1.200'
const VIP_MANIFEST = '/etc/kubernetes/manifests/metallb-control-plane.yaml'

async function runBenchmark(directory: string): Promise<number> {
  const log = createDemoLogger()
  log('creating three control-plane nodes with kubeadm')
  const cluster = { ...(await buildKubeadmMachines(directory)), directory }
  await createControlPlane(cluster)

  log('installing the chart and Traefik')
  const release = `metallb ${CHART_DIRECTORY} --namespace metallb-system --create-namespace`
  await runOnClient(cluster, `helm install ${release} --wait --set controller.markDeadNodePods=true`)
  const victim = await findLeader(cluster)
  const targets = await deployServices(cluster, victim)

  const holding = { everyNth: 1, pausesMs: [] }
  const client = await startClient(cluster, { targets, holding, sendsQueries: false })
  await sleep(MARGIN_MS)
  assert.equal((await findLeader(cluster)).name, victim.name, 'the leader has changed')

  log(`${victim.name} leads kube-controller-manager, and loses power`)
  const startUnixMs = await cutPower({ victim })
  await sleep(POWER_OFF_MS)
  const { connections } = await client.stop(startUnixMs)

  log(`all figures\n${formatReport(targets.map(({ name }) => buildFigure(name, connections)))}`)
  log(await runOnClient(cluster, 'kubectl events --all-namespaces --types=Warning'))
  return 0
}

function buildFigure(name: string, connections: readonly ConnectionRecord[]) {
  const requests = connections.filter(({ series }) => series === name)
  const figure = buildSlowOrFailedFigure(requests, { windowMs: OUTAGE_WINDOW_MS, threshold: null })
  return { ...figure, name: `${name}, ${figure.name}` }
}

/** Follows the guide to the API server's VIP, and lets all three nodes run workloads and announce addresses. */
async function createControlPlane(cluster: Cluster): Promise<void> {
  const { nodes, directory } = cluster
  const [first = assert.fail('there is no node'), ...others] = nodes
  const runOnNode = (node: KubeadmNode, script: string) => node.runShell(`PATH=${cluster.searchPath}; ${script}`)

  const peers = nodes.map(({ address }) => address).join()
  const output = await runOnNode(
    first,
    `metallb control-plane key
    metallb control-plane manifest --address ${VIP} --peers ${peers} --file ${VIP_MANIFEST}
    kubeadm init --control-plane-endpoint ${VIP} --upload-certs
    cp /etc/kubernetes/admin.conf ${directory}/
    tar -cPf ${directory}/vip.tar ${CONTROL_PLANE_KEY_DIRECTORY}/secretkey ${VIP_MANIFEST}`,
  )

  const joinCommand = /kubeadm join [^]*?--certificate-key \w+/.exec(output)?.[0] ?? assert.fail(output)
  for (const node of others) await runOnNode(node, `tar -xPf ${directory}/vip.tar; ${joinCommand}`)

  for (const node of nodes) node.startProxy()
  await runOnClient(
    cluster,
    `kubectl taint nodes --all node-role.kubernetes.io/control-plane-
    kubectl label nodes --all node.kubernetes.io/exclude-from-external-load-balancers-`,
  )
}

/** Deploys Traefik with one address that the victim announces and one that it does not, and waits until both work. */
async function deployServices(cluster: Cluster, victim: KubeadmNode): Promise<readonly Target[]> {
  const nodes = cluster.nodes.map(({ name }) => name)
  const survivor = nodes.find((name) => name !== victim.name) ?? assert.fail('there is no other node')
  const ips = findAddressesWonBy([survivor, victim.name], nodes)
  const targets = [INGRESS_SERIES.stays, INGRESS_SERIES.moves].map(
    (name, index): Target => ({ name, ip: ips[index] ?? '', isHttp: true }),
  )

  const spec = { selector: TRAEFIK_SELECTORS.survivors, ports: [{ port: 80, targetPort: ECHO_PORT }] }
  const items = [
    buildPool('bench', ...ips.map((ip) => `${ip}/32`)),
    buildMetallbObject('L2Advertisement', 'lan', {}),
    ...targets.map(({ name, ip }) => buildService(name, { ...spec, loadBalancerIP: ip })),
    ...(await buildTraefikObjects(victim.name)),
  ]
  writeFileSync(join(cluster.directory, 'objects.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  await retry(() => runOnClient(cluster, 'kubectl apply -f objects.json'))

  for (const workload of TRAEFIK_WORKLOADS) {
    await runOnClient(cluster, `kubectl rollout status ${workload} --timeout=3m`)
  }
  await waitForBackends(cluster, ips)
  return targets
}

async function findLeader(cluster: Cluster): Promise<KubeadmNode> {
  const lease = 'lease kube-controller-manager --namespace kube-system'
  const holder = await runOnClient(cluster, `kubectl get ${lease} -o 'jsonpath={.spec.holderIdentity}'`)
  return cluster.nodes.find(({ name }) => holder.startsWith(`${name}_`)) ?? assert.fail(`no node is ${holder}`)
}

/** Runs a shell script outside the cluster, with the kubeconfig that kubeadm wrote for the administrator. */
function runOnClient({ client, directory, searchPath }: Cluster, script: string): Promise<string> {
  const env = ['env', `--chdir=${directory}`, `HOME=${directory}`, 'KUBECONFIG=admin.conf', `PATH=${searchPath}`]
  return client.run([...env, 'sh', '-ec', script])
}

function prepare(): string | undefined {
  const obstacle = prepareHost()
  if (obstacle === undefined) installTraefik()
  return obstacle
}

await runDemo({
  script: import.meta.filename,
  usage: 'usage: make bench-failover BENCH=leader-loss',
  parseOptions: () => ({}),
  prepare,
  run: runBenchmark,
})
