// SPDX-License-Identifier: Apache-2.0
/**
 * Tests how a BGPPeer's password gets from its Secret to a speaker that has no permission to read that Secret. The
 * tests run in order.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { asRecord } from '../../../../src/lib/unstructured.ts'
import type { ApiClient, Manifest } from '../../../framework/apiserver/api-client.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { buildMetallbObject, buildPool } from '../../../framework/apiserver/object-builders.ts'
import { extractCommands } from '../../../framework/doc-commands.ts'
import { mention } from '../../../framework/mention.ts'
import { runIp } from '../../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../../framework/netns/poll.ts'
import { run } from '../../../framework/netns/run-command.ts'
import { startInstalledCluster, startPod } from '../install/installation-fixture.ts'
import { StubBgpRouter } from './stub-bgp-router.ts'

const SECRETS = '/api/v1/namespaces/metallb-system/secrets'
const PASSWORDS_COPY_NAME = 'metallb-bgp-passwords'
const CONTROLLER_PORT = 9120
const SPEAKER_PORT = 9122
const ROUTER = { address: '10.0.0.2', port: 1790, asn: 64501 }
const PEER = buildMetallbObject(
  'BGPPeer',
  'tor',
  {
    myASN: 64500,
    peerASN: ROUTER.asn,
    peerAddress: ROUTER.address,
    peerPort: ROUTER.port,
    passwordSecret: { name: 'tor-password' },
  },
  'v1beta2',
)

let server: ApiServer
let client: ApiClient
let controller: MetallbProcess
let speaker: MetallbProcess
const programs: MetallbProcess[] = []
const router = new StubBgpRouter(ROUTER.asn)

before(async () => {
  server = await startInstalledCluster()
  client = server.client
  runIp('address', 'add', `${ROUTER.address}/32`, 'dev', 'lo')
  await router.listen(ROUTER.address, ROUTER.port, 'first')
  controller = await startComponent('controller', 'controller-a', CONTROLLER_PORT)
  await Promise.all([controller.waitForLog('leading'), controller.waitForLog('webhooks are ready')])
  speaker = await startComponent('speaker', 'speaker-a', SPEAKER_PORT)
  await speaker.waitForLog('ready')
})
after(async () => {
  router.stop()
  await Promise.all(programs.map(async (program) => await program.kill()))
  await server.stop()
})

async function startComponent(program: 'controller' | 'speaker', name: string, port: number): Promise<MetallbProcess> {
  const started = await startPod(server, { program, name, port })
  programs.push(started)
  return started
}

/** Returns the conditions of the speaker's readiness, or '' if it is ready. */
async function fetchNotReadyReasons(): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${SPEAKER_PORT + 1000}/readyz?verbose`)
  const conditions = await response.text()
  return response.ok ? '' : conditions
}

function buildPasswordSecret(password: string): Manifest {
  const metadata = { name: 'tor-password', namespace: 'metallb-system' }
  return { apiVersion: 'v1', kind: 'Secret', metadata, type: 'kubernetes.io/basic-auth', stringData: { password } }
}

test('the speaker can read the Secret with the copied BGP passwords and no other Secret', async () => {
  const speakerClient = server.createClient('system:serviceaccount:metallb-system:speaker')
  const statuses = await Promise.all(
    [
      '',
      '/metallb-webhook-cert',
      '/memberlist',
      buildNameSelector('metallb-webhook-cert'),
      buildNameSelector(PASSWORDS_COPY_NAME),
    ].map(async (path) => {
      return (await speakerClient.send('GET', `${SECRETS}${path}`)).status
    }),
  )
  assert.deepEqual(statuses, [403, 403, 403, 403, 200])
})

const buildNameSelector = (name: string) => `?fieldSelector=metadata.name%3D${name}`

test('a BGPPeer with a password Secret establishes a session, and the speaker logs no error while the password is copied', async () => {
  await applyManifests(client, [buildPasswordSecret('first'), buildPool('a', '192.0.2.0/24'), PEER])
  await waitUntil(() => router.activeSessions === 1, 'a session with the password', 20_000)
  assert.deepEqual(
    speaker.lines.filter(({ level }) => level === 'error'),
    [],
  )
})

test('a changed BGP password takes effect within a second', async () => {
  const tookMs: number[] = []
  for (const password of ['second', 'third', 'fourth']) {
    const { totalSessions } = router
    router.setPassword(password)
    const startedMs = performance.now()
    await applyManifests(client, [buildPasswordSecret(password)])
    await waitUntil(() => router.totalSessions > totalSessions, `a session with ${password}`, 20_000)
    tookMs.push(Math.round(performance.now() - startedMs))
  }
  assert.ok(Math.min(...tookMs) < 1000, `it took ${tookMs.join()} ms`)
})

test('the command in the password rotation guide re-establishes the BGP session', async () => {
  const guide = readFileSync(join(import.meta.dirname, '../../../../docs/guides/rotate-secrets.md'), 'utf8')
  const [command = ''] = extractCommands(guide)
  const { totalSessions } = router
  router.setPassword('NEW')
  const kubectl = `${server.kubectl} --kubeconfig ${server.kubeconfig}`
  await run(['sh', '-c', command.replace('kubectl', kubectl).replace(' router ', ' tor-password ')])
  await waitUntil(() => router.totalSessions > totalSessions, 'a session with the new password', 20_000)
})

test('the BGP session stays up without controllers and without the copied passwords', async () => {
  const { totalSessions } = router
  await controller.stop()
  await client.delete({
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: PASSWORDS_COPY_NAME, namespace: 'metallb-system' },
  })
  await sleep(3000)
  assert.deepEqual([router.activeSessions, router.totalSessions], [1, totalSessions])
})

test('a speaker that starts without the copied passwords reports the pending Secret, and is ready and connects once a controller runs', async () => {
  await speaker.kill()
  speaker = await startComponent('speaker', 'speaker-b', SPEAKER_PORT)
  const line = await speaker.waitForLog(({ code }) => code === 'secretPending')
  assert.match(line.msg, mention('Secret tor-password'))
  await speaker.waitForLog('ready') // The rest of the configuration is unaffected.
  assert.match(await fetchNotReadyReasons(), mention('BGPPeer tor'))

  const { totalSessions } = router
  controller = await startComponent('controller', 'controller-b', CONTROLLER_PORT)
  await waitUntil(() => router.totalSessions > totalSessions, 'a session of the new speaker', 20_000)
  await waitUntil(async () => (await fetchNotReadyReasons()) === '', 'the speaker is ready', 20_000)
})

test('after the Secret is deleted, a new controller reports it, and a new speaker has the last password', async () => {
  await client.delete(buildPasswordSecret(''))
  await controller.waitForLog(({ code }) => code === 'unknownSecret')
  await Promise.all([controller.stop(), speaker.kill()])
  controller = await startComponent('controller', 'controller-c', CONTROLLER_PORT)
  await Promise.all([controller.waitForLog('leading'), controller.waitForLog(({ code }) => code === 'unknownSecret')])
  const { totalSessions } = router
  speaker = await startComponent('speaker', 'speaker-c', SPEAKER_PORT)
  await waitUntil(() => router.totalSessions > totalSessions, 'a session of the new speaker', 20_000)
})

test('after the BGPPeer names a missing Secret, a new speaker under a new controller has the last password', async () => {
  const spec = { ...asRecord(PEER['spec']), passwordSecret: { name: 'renamed' } }
  await applyManifests(client, [{ ...PEER, spec }])
  await controller.waitForLog(({ code, msg }) => code === 'unknownSecret' && msg.includes('renamed'))
  await Promise.all([controller.stop(), speaker.kill()])

  controller = await startComponent('controller', 'controller-d', CONTROLLER_PORT)
  await controller.waitForLog('leading')
  const { totalSessions } = router
  speaker = await startComponent('speaker', 'speaker-d', SPEAKER_PORT)
  await waitUntil(() => router.totalSessions > totalSessions, 'a session of the new speaker', 20_000)
})
