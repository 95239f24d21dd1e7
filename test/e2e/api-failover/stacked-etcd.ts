// SPDX-License-Identifier: Apache-2.0
/** Measures faults that leave one API server running without etcd. Each node has an etcd member, and anonymous access is off. */
import assert from 'node:assert/strict'
import { randomUUID, sign } from 'node:crypto'
import { copyFileSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { getNestedString } from '../../../src/lib/unstructured.ts'
import type { BackendState } from '../../../src/model/node/control-plane.ts'
import { run as runCommand } from '../../framework/netns/run-command.ts'
import type { Measurement } from './client.ts'
import { type ControlPlaneCluster, type ControlPlaneNode, ETCD, type Family, OUTSIDE_HOST } from './cluster.ts'
import type { ApiFailoverFixture } from './fixture.ts'

type Run = Readonly<{
  fixture: ApiFailoverFixture
  proxyMode: Parameters<ApiFailoverFixture['prepare']>[1]
  index: number
}>

/** The API server reads this from etcd. */
const READ_PATH = '/api/v1/namespaces/default'
const WITH_CONFIG = { hasStackedEtcd: true, allowsAnonymous: 'health' } as const
/** An API server caches the validation of a token for this long. */
const TOKEN_CACHE_MS = 10_000

/** During the outage, the token leaves the server's cache, expires, and is replaced. */
export async function measureEtcdLossWithToken(run: Run): Promise<Measurement> {
  const { fixture, proxyMode } = run
  const { cluster, speakers } = fixture
  const owner = await fixture.prepare(speakers.IPv4, proxyMode, { hasStackedEtcd: true, allowsAnonymous: false })
  const requestToken = await createPod(owner)
  const token = await requestToken(owner)
  assert.ok(readClaims(token).exp > Date.now() / 1000 + 300 * 86_400, 'the lifetime of the token was not extended')
  projectToken(cluster, token)
  try {
    return await measureEtcdLoss(run, owner, async () => {
      await sleep(TOKEN_CACHE_MS + 2000)
      await waitForStates(run, owner, 'Alive', 'Ready')
      projectToken(cluster, expireToken(cluster, token))
      await waitForStates(run, owner, 'Alive', 'AssumedReady')
      projectToken(cluster, await requestToken(cluster.getNodeAfter(owner)))
      await waitForStates(run, owner, 'Alive', 'Ready')
    })
  } finally {
    for (const node of cluster.nodes) rmSync(node.resolveFile('account/token'))
  }
}

/** The speakers have no token, like static Pods. */
export async function measureEtcdLossWithConfig(run: Run): Promise<Measurement> {
  const owner = await run.fixture.prepare(run.fixture.speakers.IPv4, run.proxyMode, WITH_CONFIG)
  return await measureEtcdLoss(run, owner, () => waitForStates(run, owner, 'Alive', 'Ready'))
}

/** Separates one node from the others for 30 s. The outside client reaches all, and resolves the VIP afresh every 2 s. */
export async function measurePartition({ fixture, proxyMode, index }: Run, family: Family): Promise<Measurement> {
  const speakers = fixture.speakers[family]
  const victim = fixture.cluster.getNodeAfter(await fixture.prepare(speakers, proxyMode, WITH_CONFIG), index % 2)
  const rules = `add table bridge partition; add chain bridge partition forward { type filter hook forward priority 0; }
    add rule bridge partition forward iifname ${victim.name} oifname "cp*" drop
    add rule bridge partition forward iifname "cp*" oifname ${victim.name} drop`
  try {
    return await fixture.measure(speakers, { path: READ_PATH, without: [victim], graceMs: 10_000 }, async () => {
      await runCommand(['nft', rules])
      for (let round = 0; round < 15; round++) {
        await runCommand(['ip', '-n', OUTSIDE_HOST, 'neighbor', 'flush', 'all'])
        await sleep(2000)
      }
      assert.equal((await speakers.readStatus(victim)).owner, victim.name)
    })
  } finally {
    await runCommand(['nft', 'add table bridge partition; delete table bridge partition'])
  }
}

/** Suspends the owner's etcd member in even runs, and drops the packets to it in odd runs. */
async function measureEtcdLoss(
  run: Run,
  owner: ControlPlaneNode,
  duringOutage: () => Promise<void>,
): Promise<Measurement> {
  const { fixture, index } = run
  const rules = `add table ip etcd; add chain ip etcd input { type filter hook input priority 0; }
    add rule ip etcd input tcp dport ${ETCD.port} drop`
  await waitForStates(run, owner, 'Ready', 'Ready')
  try {
    return await fixture.measure(fixture.speakers.IPv4, { path: READ_PATH }, async () => {
      if (index % 2 === 0) owner.signal('etcd', 'SIGSTOP')
      else await owner.host.run(['nft', rules])
      await duringOutage()
    })
  } finally {
    owner.signal('etcd', 'SIGCONT')
    await owner.host.run(['nft', 'add table ip etcd; delete table ip etcd'])
  }
}

function waitForStates(
  { fixture }: Run,
  { name }: ControlPlaneNode,
  own: BackendState,
  others: BackendState,
): Promise<void> {
  return fixture.speakers.IPv4.waitForStatus(
    `that the server of ${name} is ${own}, and the others are ${others}`,
    ({ backends }) => backends.every(({ node, state }) => state === (node === name ? own : others)),
  )
}

/** Creates a Pod whose ServiceAccount has no binding. Returns a function that requests its token as the kubelet does. */
async function createPod({
  api,
  name: nodeName,
}: ControlPlaneNode): Promise<(from: ControlPlaneNode) => Promise<string>> {
  const name = randomUUID()
  const metadata = { name, namespace: 'default' }
  const spec = { nodeName, serviceAccountName: name, containers: [{ name: 'speaker', image: 'none' }] }
  await api.create({ apiVersion: 'v1', kind: 'ServiceAccount', metadata })
  await api.create({ apiVersion: 'v1', kind: 'Pod', metadata, spec })
  const body = { spec: { expirationSeconds: 3607, boundObjectRef: { apiVersion: 'v1', kind: 'Pod', name } } }
  const path = `/api/v1/namespaces/default/serviceaccounts/${name}/token`
  return async (from) => getNestedString(await from.api.request('POST', path, { body }), 'status', 'token')
}

function projectToken({ nodes, caFile }: ControlPlaneCluster, token: string): void {
  for (const node of nodes) {
    const next = node.resolveFile('account/next')
    copyFileSync(caFile, next)
    renameSync(next, node.resolveFile('account/ca.crt'))
    writeFileSync(next, token)
    renameSync(next, node.resolveFile('account/token'))
  }
}

function readClaims(token: string): Readonly<{ exp: number }> {
  return JSON.parse(Buffer.from(token.split('.')[1] ?? '', 'base64url').toString())
}

/** Signs the token again with a past expiry, because the API issues none for less than ten minutes. */
function expireToken({ serviceAccountKeyFile }: ControlPlaneCluster, token: string): string {
  const claims = Buffer.from(JSON.stringify({ ...readClaims(token), exp: 1 })).toString('base64url')
  const signed = `${token.split('.')[0]}.${claims}`
  const key = { key: readFileSync(serviceAccountKeyFile), dsaEncoding: 'ieee-p1363' } as const
  return `${signed}.${sign('sha256', Buffer.from(signed), key).toString('base64url')}`
}
