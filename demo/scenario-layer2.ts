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
import { createExpectationError } from '../test/framework/netns/poll.ts'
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

const ADDRESS = '192.168.1.240'
const NEXT_ADDRESS = '192.168.1.241'

export const LAYER2_DEMO_STEPS: readonly DemoStep<DemoFixture>[] = [
  { name: 'the network works', run: checkNetwork },
  { name: 'a Service gets an address', run: applyBasics },
  { name: 'one node answers for it', run: checkSingleResponder },
  { name: 'a request reaches the Pods', run: sendRequests },
  { name: 'its node dies, another answers', run: killOwner },
  { name: 'a download outlives a crash', run: checkDownloadContinues },
  { name: 'a download outlives a drain', run: (fixture, log) => drainDuringDownload(fixture, ADDRESS, log) },
  { name: 'two Services share the address', run: shareAddress },
  { name: 'a third finds the pool full', run: exhaustPool },
  { name: 'a deleted Service stops', run: deleteSharingService },
  { name: 'freed room goes to who waits', run: deleteOwner },
  { name: 'a withdrawn address is silent', run: deleteLastService },
]

async function checkNetwork(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  for (const { name, config } of fixture.nodes) {
    const reply = await fixture.neighbors.resolve(config.address)
    if (reply?.mac !== config.mac)
      throw createExpectationError(`${name} does not answer for its own address ${config.address}.`)
    log(`client: ${config.address} is ${name}, MAC ${config.mac}`)
  }
  await waitForNoArpReply(fixture, ADDRESS)
  return `3 nodes answer; nobody has ${ADDRESS} yet`
}

async function applyBasics(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const mark = fixture.neighbors.mark()
  log('applied: pool first-pool (192.168.1.240-192.168.1.250), its L2Advertisement, Service nginx-service')
  for (const file of ['pool.yaml', 'deployment.yaml', 'service.yaml'])
    applyManifestFile(join(BASICS_EXAMPLE_DIR, file), fixture.manifests)
  const address = await waitForServiceAddress(fixture, 'nginx-service')
  log(`controller: default/nginx-service has EXTERNAL-IP ${address}`)
  const mac = await waitForGratuitousArp(fixture, address, mark)
  log(`client: heard, without asking, that ${address} is at ${mac}, which is ${findNodeByMac(fixture, mac)}`)
  if (address !== ADDRESS) throw createExpectationError(`The first address of the pool is ${ADDRESS}, not ${address}.`)
  return `announced: ${address} is at ${mac} (${findNodeByMac(fixture, mac)})`
}

async function checkSingleResponder(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const mark = fixture.neighbors.mark()
  const mac = await waitForArpReply(fixture, ADDRESS)
  log(`client: who has ${ADDRESS}? ${findNodeByMac(fixture, mac)} answers: ${mac}`)
  await waitForNoArpReply(fixture, NEXT_ADDRESS)
  const claimants = fixture.neighbors.listClaimants(ADDRESS, mark)
  if (claimants.size > 1)
    throw createExpectationError(`More than one node answers for ${ADDRESS}: ${[...claimants].join(', ')}.`)
  return `${mac} (${findNodeByMac(fixture, mac)}) and nobody else`
}

async function sendRequests(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const pods = new Set<string>()
  for (const _ of fixture.nodes) {
    const { pod, node, client } = await waitForBackendResponse(fixture, `${ADDRESS}:80`)
    log(`client: GET http://${ADDRESS}/ is answered by ${pod} on ${node}, which sees ${client}`)
    pods.add(pod)
  }
  return `3 requests, answered by ${pods.size} Pods`
}

async function killOwner(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const before = await waitForArpReply(fixture, ADDRESS)
  const owner = findNodeByMac(fixture, before)
  const speaker = fixture.speakers[fixture.nodes.findIndex(({ name }) => name === owner)]
  if (fixture.hasConnectionForwarding)
    log(`client: has ${await continueDownload(fixture, ADDRESS, 'first')} of a download, which began at ${owner}`)
  const killedMs = performance.now()
  speaker?.signal('SIGKILL')
  log(`killed: the speaker of ${owner}, which has no time to say so`)
  let mac = before
  while (mac === before) mac = await waitForGratuitousArp(fixture, ADDRESS, fixture.neighbors.mark())
  const ms = Math.round(performance.now() - killedMs)
  log(`client: heard after ${ms} ms that ${ADDRESS} is at ${mac}, which is ${findNodeByMac(fixture, mac)}`)
  const responder = await waitForArpReply(fixture, ADDRESS)
  if (responder !== mac)
    throw createExpectationError(`${ADDRESS} was announced by ${mac} and is answered by ${responder}.`)
  const { pod } = await waitForBackendResponse(fixture, `${ADDRESS}:80`)
  log(`client: GET http://${ADDRESS}/ is answered by ${pod}`)
  return `${findNodeByMac(fixture, mac)} announced it ${ms} ms after ${owner} was gone`
}

async function checkDownloadContinues(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const size = await continueDownload(fixture, ADDRESS, 'first')
  log(`client: the download goes on through the node whose speaker is dead: ${size}`)
  return `it began before the speaker died, and has ${size} now`
}

async function shareAddress(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  log('applied: Service nginx-metrics, port 9113; both Services say metallb.io/allow-shared-ip: nginx')
  for (const file of ['service.yaml', 'metrics.yaml'])
    applyManifestFile(join(SHARED_IP_MANIFESTS_DIR, file), fixture.manifests)
  const address = await waitForServiceAddress(fixture, 'nginx-metrics')
  log(`controller: default/nginx-metrics has EXTERNAL-IP ${address}`)
  if (address !== ADDRESS)
    throw createExpectationError(`default/nginx-metrics does not share ${ADDRESS}, it has ${address}.`)
  const metrics = await waitForBackendResponse(fixture, `${ADDRESS}:9113`, ({ port }) => port === 9113)
  log(`client: GET http://${ADDRESS}:9113/ is answered by ${metrics.pod}, port 9113`)
  const web = await waitForBackendResponse(fixture, `${ADDRESS}:80`, ({ port }) => port === 80)
  log(`client: GET http://${ADDRESS}/ is answered by ${web.pod}, port 80`)
  return `${ADDRESS} answers on port 80 and on port 9113`
}

async function exhaustPool(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  log(`applied: first-pool narrowed to ${ADDRESS}/32, then Service blog, which shares with nobody`)
  for (const file of ['pool.yaml', 'blog.yaml'])
    applyManifestFile(join(FULL_POOL_MANIFESTS_DIR, file), fixture.manifests)
  const { condition, event } = await waitForAllocationFailure(fixture, 'blog')
  log('controller: default/blog has EXTERNAL-IP <pending>, and says why:')
  log(`  event      ${event.type} ${event.reason}: ${event.message}`)
  log(`  condition  ${condition.type} ${condition.status} (${condition.reason}): ${condition.message}`)
  await waitForNoArpReply(fixture, NEXT_ADDRESS)
  const { pod } = await waitForBackendResponse(fixture, `${ADDRESS}:80`)
  log(`client: nobody has ${NEXT_ADDRESS}; GET http://${ADDRESS}/ is still answered by ${pod}`)
  return `blog is nowhere; ${ADDRESS} still answers for nginx-service`
}

async function deleteSharingService(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  log('deleted: Service nginx-metrics')
  deleteManifestFile('metrics.yaml', fixture.manifests)
  await waitForConnectionRefused(fixture, `${ADDRESS}:9113`)
  log(`client: GET http://${ADDRESS}:9113/ is refused`)
  const mac = await waitForArpReply(fixture, ADDRESS)
  const { pod } = await waitForBackendResponse(fixture, `${ADDRESS}:80`)
  log(`client: ${ADDRESS} is still at ${findNodeByMac(fixture, mac)}, GET http://${ADDRESS}/ still answered by ${pod}`)
  return `port 9113 is refused, port 80 still answers`
}

async function deleteOwner(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  log('deleted: Service nginx-service, the last one on the address; blog still waits')
  deleteManifestFile('service.yaml', fixture.manifests)
  const address = await waitForServiceAddress(fixture, 'blog')
  log(`controller: default/blog has EXTERNAL-IP ${address}`)
  const { pod, node } = await waitForBackendResponse(fixture, `${address}:80`, (response) =>
    response.pod.startsWith('blog'),
  )
  log(`client: GET http://${address}/ is answered by ${pod} on ${node}`)
  return `${address} answers with blog's page`
}

async function deleteLastService(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  log('deleted: Service blog')
  deleteManifestFile('blog.yaml', fixture.manifests)
  await waitForNoArpReply(fixture, ADDRESS)
  log(`client: who has ${ADDRESS}? Nobody answers`)
  return `nobody answers for ${ADDRESS} any more`
}
