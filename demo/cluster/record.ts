// SPDX-License-Identifier: Apache-2.0
/**
 * Entry point of `make recording`: installs the chart on the e2e cluster, reaches a Service from the client, powers off
 * the announcing node, repeats the request, and writes the commands with their output to docs/images/install.svg. It
 * writes nothing if a step fails.
 */
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { ClusterNode } from '../../test/framework/cluster/cluster-node.ts'
import { buildE2eCluster } from '../../test/framework/cluster/e2e-cluster.ts'
import {
  E2E_TIMEOUT_MS,
  waitForAnnouncingNode,
  waitForLoadBalancerIp,
  waitForReadyPods,
  waitForRespondingNode,
} from '../../test/framework/cluster/e2e-fixture.ts'
import { pollUntil } from '../../test/framework/netns/poll.ts'
import { ensureHelmBinary } from '../../tools/generate/render-chart.ts'
import { renderTerminalSvg, type TerminalEntry } from '../../tools/generate/terminal-svg.ts'
import { runDemo } from '../run-demo.ts'
import { createDemoLogger } from '../run-steps.ts'
import { prepareHost } from './prepare-host.ts'

const ROOT = join(import.meta.dirname, '../..')
const TITLE = 'helm install sets up metallb-ts, and a Service answers before and after its node loses power'
const REGISTRY = 'registry.example.org'
const INSTALL = `helm install metallb deploy/helm/metallb -n metallb-system --create-namespace \\
    --set image.registry=${REGISTRY} --set 'addresses={192.168.1.240-192.168.1.250}'`
const LIST_SERVICES = 'kubectl metallb get services'

/** Names the node's preloaded images as if it had pulled them from `REGISTRY`, which the recording cannot reach. */
async function tagImages(node: ClusterNode): Promise<void> {
  const names = (await node.runCtr('images', 'list', '--quiet')).split('\n')
  for (const name of names.filter((candidate) => candidate.startsWith('localhost/metallb-ts/'))) {
    await node.runCtr('images', 'tag', name, name.replace('localhost', REGISTRY))
  }
}

async function record(directory: string): Promise<number> {
  const log = createDemoLogger()
  const fixture = await buildE2eCluster(directory, log)

  const { client, server, neighbors, nodes } = fixture
  await Promise.all(nodes.map(tagImages))

  const path = [dirname(server.kubectl), dirname(ensureHelmBinary()), join(ROOT, 'bin'), process.env['PATH']].join(':')
  const env = ['env', '-C', ROOT, `PATH=${path}`, `KUBECONFIG=${server.kubeconfig}`]
  const runOnClient = (command: string) => client.run([...env, 'sh', '-c', `${command} 2>&1`])

  const entries: TerminalEntry[] = []
  const recordCommand = async (command: string) => {
    const output = await runOnClient(command)
    log(`$ ${command}\n${output}`)
    entries.push({ command, output })
  }

  const waitForStatus = (isCurrent: (table: string) => boolean) =>
    pollUntil(
      async () => isCurrent(await runOnClient(LIST_SERVICES)) || undefined,
      () => `${LIST_SERVICES} does not show the announcing node`,
      E2E_TIMEOUT_MS,
    )

  await recordCommand(INSTALL)
  await waitForReadyPods(fixture, 'deployments', 'metallb-controller', 2)
  await waitForReadyPods(fixture, 'daemonsets', 'metallb-speaker', 3)
  await recordCommand('kubectl apply -f demo/cluster/manifests/web.yaml')
  const address = await waitForLoadBalancerIp(fixture, 'web')
  await waitForReadyPods(fixture, 'deployments', 'web', 3)
  const owner = await waitForRespondingNode(fixture, address)
  await waitForStatus((table) => table.includes(owner))
  await recordCommand(LIST_SERVICES)
  const request = `curl -fsS --max-time 5 http://${address}/`
  await recordCommand(request)

  const mark = neighbors.mark()
  const startMs = performance.now()
  await nodes.find(({ name }) => name === owner)?.powerOff()
  let next = await waitForAnnouncingNode(fixture, address, mark)
  while (next === owner) next = await waitForAnnouncingNode(fixture, address, neighbors.mark())
  const tookMs = Math.round(performance.now() - startMs)
  entries.push({
    remark: `${owner} is powered off. ${tookMs} ms later, this client has received a gratuitous ARP from ${next}.`,
  })
  await waitForStatus((table) => table.includes(next) && !table.includes(owner))
  await recordCommand(LIST_SERVICES)
  await recordCommand(request)

  writeFileSync(join(ROOT, 'docs/images/install.svg'), renderTerminalSvg(TITLE, entries))
  log(`docs/images/install.svg written; the failover took ${tookMs} ms`)
  return 0
}

await runDemo({
  script: import.meta.filename,
  usage: 'usage: demo/cluster/record.ts',
  parseOptions: () => (process.argv.length === 2 ? {} : undefined),
  prepare: prepareHost,
  run: record,
})
