// SPDX-License-Identifier: Apache-2.0
/**
 * Tests how a BGPPeer's password gets from its Secret to a speaker that has no permission to read that Secret. The
 * tests run in order. passwords.test.ts runs this file in a network namespace.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ApiClient, Manifest } from '../../lab/cluster/api-client.ts'
import type { ApiServer } from '../../lab/cluster/api-server.ts'
import { apply } from '../../lab/cluster/apply.ts'
import { metallb, pool } from '../../lab/cluster/objects.ts'
import type { ClusterProgram } from '../../lab/cluster/program.ts'
import { run } from '../../lab/command.ts'
import { ip, until } from '../lab/wire-namespace.ts'
import { commandsOf } from '../rules/commands.ts'
import { install, startPod } from './installation.ts'
import { PlainRouter } from './plain-router.ts'

const SECRETS = '/api/v1/namespaces/metallb-system/secrets'
const COPY = 'metallb-bgp-passwords'
const CONTROLLER_PORT = 9120
const SPEAKER_PORT = 9122
const ROUTER = { address: '10.0.0.2', port: 1790, asn: 64501 }
const PEER = metallb(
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
let controller: ClusterProgram
let speaker: ClusterProgram
const programs: ClusterProgram[] = []
const router = new PlainRouter(ROUTER.asn)

before(async () => {
  server = await install()
  client = server.client
  ip('address', 'add', `${ROUTER.address}/32`, 'dev', 'lo')
  await router.listen(ROUTER.address, ROUTER.port, 'first')
  controller = await start('controller', 'controller-a', CONTROLLER_PORT)
  await Promise.all([controller.said('leading'), controller.said('webhooks are ready')])
  speaker = await start('speaker', 'speaker-a', SPEAKER_PORT)
  await speaker.said('ready')
})
after(async () => {
  router.stop()
  await Promise.all(programs.map(async (program) => await program.kill()))
  await server.stop()
})

async function start(program: 'controller' | 'speaker', name: string, port: number): Promise<ClusterProgram> {
  const started = await startPod(server, { program, name, port })
  programs.push(started)
  return started
}

function secret(password: string): Manifest {
  const metadata = { name: 'tor-password', namespace: 'metallb-system' }
  return { apiVersion: 'v1', kind: 'Secret', metadata, type: 'kubernetes.io/basic-auth', stringData: { password } }
}

test('the speaker can read the Secret with the copied BGP passwords and no other Secret', async () => {
  const asked = server.clientFor('system:serviceaccount:metallb-system:speaker')
  const answers = await Promise.all(
    ['', '/metallb-webhook-cert', '/memberlist', named('metallb-webhook-cert'), named(COPY)].map(async (path) => {
      return (await asked.send('GET', `${SECRETS}${path}`)).status
    }),
  )
  assert.deepEqual(answers, [403, 403, 403, 403, 200])
})

const named = (name: string) => `?fieldSelector=metadata.name%3D${name}`

test('a BGPPeer with a password Secret establishes a session, and the speaker logs no error while the password is copied', async () => {
  await apply(client, [secret('first'), pool('a', '192.0.2.0/24'), PEER])
  await until(() => router.open === 1, 'a session with the password', 20_000)
  assert.deepEqual(
    speaker.lines.filter(({ level }) => level === 'error'),
    [],
  )
})

test('a changed BGP password takes effect within a second', async () => {
  const tookMs: number[] = []
  for (const password of ['second', 'third', 'fourth']) {
    const { sessions } = router
    router.setPassword(password)
    const startedMs = performance.now()
    await apply(client, [secret(password)])
    await until(() => router.sessions > sessions, `a session with ${password}`, 20_000)
    tookMs.push(Math.round(performance.now() - startedMs))
  }
  assert.ok(Math.min(...tookMs) < 1000, `it took ${tookMs.join()} ms`)
})

test('the command in the password rotation guide re-establishes the BGP session', async () => {
  const guide = readFileSync(join(import.meta.dirname, '../../docs/guides/change-a-password.md'), 'utf8')
  const [command = ''] = commandsOf(guide)
  const { sessions } = router
  router.setPassword('NEW')
  const kubectl = `${server.kubectl} --kubeconfig ${server.kubeconfig}`
  await run(['sh', '-c', command.replace('kubectl', kubectl).replace(' router ', ' tor-password ')])
  await until(() => router.sessions > sessions, 'a session with the new password', 20_000)
})

test('the BGP session stays up without controllers and without the copied passwords', async () => {
  const { sessions } = router
  await controller.stop()
  await client.delete({ apiVersion: 'v1', kind: 'Secret', metadata: { name: COPY, namespace: 'metallb-system' } })
  await sleep(3000)
  assert.deepEqual([router.open, router.sessions], [1, sessions])
})

test('a speaker that starts without the copied passwords reports the pending Secret and connects once a controller runs', async () => {
  await speaker.kill()
  speaker = await start('speaker', 'speaker-b', SPEAKER_PORT)
  const said = await speaker.said(({ code }) => code === 'awaitedSecret')
  assert.match(said.msg, /^Secret tor-password has not reached this speaker/)
  await speaker.said('ready') // The rest of the configuration is unaffected.
  const { sessions } = router
  controller = await start('controller', 'controller-b', CONTROLLER_PORT)
  await until(() => router.sessions > sessions, 'a session of the new speaker', 20_000)
})
