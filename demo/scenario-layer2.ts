// SPDX-License-Identifier: Apache-2.0
/** Layer 2 part of the demo: the lifecycle of a Service address, with each step verified from the client. */
import { join } from 'node:path'
import {
  BASICS_EXAMPLE_DIR,
  type DemoFixture,
  FULL_POOL_MANIFESTS_DIR,
  findNodeByMac,
  SHARED_IP_MANIFESTS_DIR,
} from '../test/framework/netns/demo-fixture.ts'
import { applyManifestFile, deleteManifestFile } from '../test/framework/netns/manifest-directory.ts'
import { createExpectationError, pollUntil } from '../test/framework/netns/poll.ts'
import {
  waitForAllocationFailure,
  waitForArpReply,
  waitForBackendResponse,
  waitForConnectionRefused,
  waitForGratuitousArp,
  waitForNoArpReply,
  waitForServiceAddress,
} from '../test/framework/netns/wait-for-service.ts'
import type { DemoLogger, DemoStep } from './run-steps.ts'
import { continueDownload, drainDuringDownload } from './scenario-connection-forwarding.ts'
import { balanceRequests } from './scenario-load-balancing.ts'

const ADDRESS = '192.168.1.240'
const NEXT_ADDRESS = '192.168.1.241'

export const LAYER2_DEMO_STEPS: readonly DemoStep<DemoFixture>[] = [
  { name: 'the network is up', run: checkNetwork },
  { name: 'a Service gets an address', run: applyBasics },
  { name: 'exactly one node replies to ARP', run: checkSingleResponder },
  { name: 'a request reaches the Pods', run: sendRequests },
  { name: 'the address answers ping (opt-in)', run: sendPing },
  { name: 'load is balanced by DSR (opt-in)', run: balanceRequests },
  { name: 'the address fails over', run: killOwner },
  { name: 'a download survives a crash', run: checkDownloadContinues },
  { name: 'a download survives a drain', run: (fixture, log) => drainDuringDownload(fixture, ADDRESS, log) },
  { name: 'two Services share the address', run: shareAddress },
  { name: 'the pool is exhausted', run: exhaustPool },
  { name: 'a deleted Service stops serving', run: deleteSharingService },
  { name: 'a freed address is reassigned', run: deleteOwner },
  { name: 'the address is withdrawn', run: deleteLastService },
]

async function checkNetwork(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  for (const { name, config } of fixture.nodes) {
    const reply = await fixture.neighbors.resolve(config.address)
    if (reply?.mac !== config.mac) {
      throw createExpectationError(`${name} does not reply to ARP for its node address ${config.address}.`)
    }
    log(`client: ${config.address} is ${name}, MAC ${config.mac}`)
  }

  await waitForNoArpReply(fixture, ADDRESS)
  return `3 nodes reply to ARP; ${ADDRESS} is not announced yet`
}

async function applyBasics(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const mark = fixture.neighbors.mark()
  log('applied: pool lan (192.168.1.240-192.168.1.250), its L2Advertisement, Service whoami')
  for (const file of ['pool.yaml', 'deployment.yaml', 'service.yaml']) {
    applyManifestFile(join(BASICS_EXAMPLE_DIR, file), fixture.manifests)
  }

  const address = await waitForServiceAddress(fixture, 'whoami')
  log(`controller: default/whoami has EXTERNAL-IP ${address}`)

  const mac = await waitForGratuitousArp(fixture, address, mark)
  log(`client: received a gratuitous ARP: ${address} is at ${mac} (${findNodeByMac(fixture, mac)})`)
  if (address !== ADDRESS) {
    throw createExpectationError(`Expected the first address of the pool, ${ADDRESS}, got ${address}.`)
  }

  return `announced: ${address} is at ${mac} (${findNodeByMac(fixture, mac)})`
}

async function checkSingleResponder(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const mark = fixture.neighbors.mark()
  const mac = await waitForArpReply(fixture, ADDRESS)
  log(`client: ARP who-has ${ADDRESS}: reply from ${findNodeByMac(fixture, mac)}, ${mac}`)

  await waitForNoArpReply(fixture, NEXT_ADDRESS)
  const claimants = fixture.neighbors.listClaimants(ADDRESS, mark)
  if (claimants.size > 1) {
    throw createExpectationError(`More than one node replies to ARP for ${ADDRESS}: ${[...claimants].join(', ')}.`)
  }

  return `only ${mac} (${findNodeByMac(fixture, mac)}) replies`
}

async function sendRequests(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const pods = new Set<string>()
  for (const _ of fixture.nodes) {
    const { pod, node, client } = await waitForBackendResponse(fixture, `${ADDRESS}:80`)
    log(`client: GET http://${ADDRESS}/ served by ${pod} on ${node}, source address ${client}`)
    pods.add(pod)
  }
  return `3 requests, served by ${pods.size} Pods`
}

async function sendPing({ client }: DemoFixture, log: DemoLogger): Promise<string> {
  let failure = ''
  const output = await pollUntil(
    () =>
      client.run(['ping', '-n', '-c', '1', '-W', '1', ADDRESS]).catch((error: unknown) => {
        failure = String(error)
        return undefined
      }),
    () => `${ADDRESS} does not answer ping. See the logs nftables-agent-node-*.log. ${failure}`,
  )

  log(`client: ping ${ADDRESS}: ${output.split('\n')[1]}`)
  return `echo reply from ${ADDRESS}`
}

async function killOwner(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const before = await waitForArpReply(fixture, ADDRESS)
  const owner = findNodeByMac(fixture, before)
  const speaker = fixture.speakers[fixture.nodes.findIndex(({ name }) => name === owner)]

  if (fixture.hasConnectionForwarding) {
    const size = await continueDownload(fixture, ADDRESS, 'first')
    log(`client: received ${size} of a download, started through ${owner}`)
  }

  const killedMs = performance.now()
  speaker?.signal('SIGKILL')
  log(`killed: the speaker on ${owner}, without a graceful shutdown`)

  let mac = before
  while (mac === before) mac = await waitForGratuitousArp(fixture, ADDRESS, fixture.neighbors.mark())
  const ms = Math.round(performance.now() - killedMs)
  log(`client: received a gratuitous ARP after ${ms} ms: ${ADDRESS} is at ${mac} (${findNodeByMac(fixture, mac)})`)
  const cause = fixture.hasConnectionForwarding ? 'connection forwarding' : 'speaker.failureDetector.interval=100ms'
  log(`note: ${cause} gives this speed; the default without forwarding is about 5 s`)

  const responder = await waitForArpReply(fixture, ADDRESS)
  if (responder !== mac) {
    throw createExpectationError(`${ADDRESS} was announced by ${mac}, but the ARP reply came from ${responder}.`)
  }

  const { pod } = await waitForBackendResponse(fixture, `${ADDRESS}:80`)
  log(`client: GET http://${ADDRESS}/ served by ${pod}`)
  return `${findNodeByMac(fixture, mac)} announced it ${ms} ms after ${owner} failed`
}

async function checkDownloadContinues(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const size = await continueDownload(fixture, ADDRESS, 'first')
  log(`client: the download continues through the node whose speaker was killed: ${size}`)
  return `started before the crash, now at ${size}`
}

async function shareAddress(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  log('applied: Service whoami-metrics, port 9113; both Services are annotated metallb.io/allow-shared-ip: whoami')
  for (const file of ['service.yaml', 'metrics.yaml']) {
    applyManifestFile(join(SHARED_IP_MANIFESTS_DIR, file), fixture.manifests)
  }

  const address = await waitForServiceAddress(fixture, 'whoami-metrics')
  log(`controller: default/whoami-metrics has EXTERNAL-IP ${address}`)
  if (address !== ADDRESS) {
    throw createExpectationError(`Expected default/whoami-metrics to share ${ADDRESS}, got ${address}.`)
  }

  const metrics = await waitForBackendResponse(fixture, `${ADDRESS}:9113`, ({ port }) => port === 9113)
  log(`client: GET http://${ADDRESS}:9113/ served by ${metrics.pod}, port 9113`)
  const web = await waitForBackendResponse(fixture, `${ADDRESS}:80`, ({ port }) => port === 80)
  log(`client: GET http://${ADDRESS}/ served by ${web.pod}, port 80`)
  return `${ADDRESS} serves ports 80 and 9113`
}

async function exhaustPool(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  log(`applied: pool lan reduced to ${ADDRESS}/32, then Service blog, which does not allow sharing`)
  for (const file of ['pool.yaml', 'blog.yaml']) {
    applyManifestFile(join(FULL_POOL_MANIFESTS_DIR, file), fixture.manifests)
  }

  const { condition, event } = await waitForAllocationFailure(fixture, 'blog')
  log('controller: default/blog has EXTERNAL-IP <pending>, with this reason:')
  log(`  event      ${event.type} ${event.reason}: ${event.message}`)
  log(`  condition  ${condition.type} ${condition.status} (${condition.reason}): ${condition.message}`)

  await waitForNoArpReply(fixture, NEXT_ADDRESS)
  const { pod } = await waitForBackendResponse(fixture, `${ADDRESS}:80`)
  log(`client: no ARP reply for ${NEXT_ADDRESS}; GET http://${ADDRESS}/ still served by ${pod}`)
  return `blog is pending; ${ADDRESS} still serves whoami`
}

async function deleteSharingService(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  log('deleted: Service whoami-metrics')
  deleteManifestFile('metrics.yaml', fixture.manifests)

  await waitForConnectionRefused(fixture, `${ADDRESS}:9113`)
  log(`client: GET http://${ADDRESS}:9113/ is refused`)

  const mac = await waitForArpReply(fixture, ADDRESS)
  const { pod } = await waitForBackendResponse(fixture, `${ADDRESS}:80`)
  log(`client: ${ADDRESS} is still at ${findNodeByMac(fixture, mac)}, GET http://${ADDRESS}/ still served by ${pod}`)
  return 'port 9113 is refused, port 80 is still served'
}

async function deleteOwner(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  log('deleted: Service whoami, the last user of the address; blog is still pending')
  deleteManifestFile('service.yaml', fixture.manifests)

  const address = await waitForServiceAddress(fixture, 'blog')
  log(`controller: default/blog has EXTERNAL-IP ${address}`)

  const { pod, node } = await waitForBackendResponse(fixture, `${address}:80`, (response) =>
    response.pod.startsWith('blog'),
  )
  log(`client: GET http://${address}/ served by ${pod} on ${node}`)
  return `${address} now serves blog`
}

async function deleteLastService(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  log('deleted: Service blog')
  deleteManifestFile('blog.yaml', fixture.manifests)
  await waitForNoArpReply(fixture, ADDRESS)
  log(`client: ARP who-has ${ADDRESS}: no reply`)
  return `no node replies to ARP for ${ADDRESS}`
}
