// SPDX-License-Identifier: Apache-2.0
/** Tests the commands between the power loss of a node and the time at which Kubernetes notices it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeObject, buildPeerObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import {
  createDiagnosedCluster,
  publishReport,
  readClusterStatus,
} from '../../../test/framework/fake/diagnosed-cluster.ts'
import {
  BFD_PROFILES,
  BGP_PEERS,
  BGP_SESSION_STATES,
  CONFIGURATION_STATES,
  LEASES,
  NODES,
  PODS,
  SERVICE_BGP_STATUSES,
  SERVICE_L2_STATUSES,
} from '../../kube/api-resources.ts'
import { runDoctor } from '../doctor.ts'
import { runExplain } from '../explain/main.ts'
import { runGet } from '../get/main.ts'
import { runPeers } from '../peers/main.ts'
import { runStatus } from './main.ts'

const TABLE = { output: 'table' } as const

/** Three nodes that Kubernetes considers ready. node-1 announces default/web on Layer 2. */
class Fixture {
  readonly context = createDiagnosedCluster()
  readonly api = this.context.cluster.api

  constructor() {
    this.context.clock.stepWallClock(3_600_000)
    publishReport(this.context)
    for (const node of ['node-2', 'node-3']) {
      this.api.put(NODES, buildNodeObject(node))
      this.putSpeaker(node)
      this.report(node, [], { age: 60 })
    }
  }

  ago(seconds: number): string {
    return new Date(this.context.clock.wallMs() - 1000 * seconds).toISOString()
  }

  putSpeaker(node: string, state: object = { running: { startedAt: this.ago(600) } }): void {
    const labels = { component: 'speaker', 'app.kubernetes.io/component': 'speaker' }
    this.api.put(PODS, {
      metadata: { namespace: NAMESPACE, name: `speaker-${node}`, labels },
      spec: { nodeName: node },
      status: { phase: 'Running', containerStatuses: [{ name: 'speaker', state }] },
    })
  }

  /** Reports that `peerNodes` do not answer, and optionally the outcome of a TCP probe through node-1. */
  report(
    node: string,
    peerNodes: readonly string[],
    { age = 5, outcome = '', failureAge = 0, cause = 'NoResponse' } = {},
  ): void {
    const [code, message, time] = ['speakerUnreachable', 'open the firewall', this.ago(age)]
    const condition = { type: `metallb.io/${code}`, status: 'True', message, lastTransitionTime: time }
    const probeTime = this.ago(failureAge || age)
    const target = { service: 'default/web', address: '192.0.2.10', port: 80, protocol: 'layer2', node: 'node-1' }
    this.api.put(CONFIGURATION_STATES, {
      metadata: { namespace: NAMESPACE, name: `speaker-${node}`, managedFields: [{ time }] },
      status: {
        conditions: peerNodes.length === 0 ? [] : [condition],
        findings: [{ code, message, cause, peerNodes }],
        ...(outcome && {
          dataPath: {
            updateTime: time,
            nodes: [{ node: 'node-1', failed: 1 }],
            results: outcome === 'unlisted' ? [] : [{ ...target, outcome, probeTime }],
          },
        }),
      },
    })
  }

  announceByBgp(node: string): void {
    const labels = {
      'metallb.io/service-namespace': 'default',
      'metallb.io/service-name': 'web',
      'metallb.io/node': node,
    }
    this.api.put(SERVICE_BGP_STATUSES, {
      metadata: { namespace: NAMESPACE, name: node, labels },
      status: { node, peers: ['tor'] },
    })
  }

  /** Runs a command, and returns its output on one line. */
  async print(command: () => Promise<number>): Promise<string> {
    await this.context.run(command)
    return this.context.stdout.replaceAll(/\s+/g, ' ')
  }
}

type Case = Readonly<{ name: string; arrange(fixture: Fixture): void; codes?: readonly string[] }>

const OUTAGES: readonly (Case & Readonly<{ state?: string }>)[] = [
  { name: 'one other speaker has reported it', arrange() {} },
  {
    name: 'the cluster has two nodes',
    arrange({ api }) {
      api.delete(NODES, { name: 'node-2' })
      for (const kind of [PODS, CONFIGURATION_STATES]) {
        api.delete(kind, { namespace: NAMESPACE, name: 'speaker-node-2' })
      }
    },
  },
  ...['timeout', 'intermittent', 'unlisted'].map((outcome) => ({
    name: `a probe through a healthy node has failed (${outcome})`,
    arrange: (fixture: Fixture) => fixture.report('node-2', ['node-3'], { outcome }),
    state: outcome === 'unlisted' ? 'Announced' : 'Unreachable',
  })),
  {
    name: 'it has left a failed probe behind',
    arrange: (fixture) => fixture.report('node-3', [], { age: 20, outcome: 'timeout' }),
  },
  {
    name: 'it has itself reported a dead node',
    arrange: (fixture) => fixture.report('node-3', ['node-4'], { age: 20 }),
  },
  {
    name: 'it had reported one of the two speakers that report it',
    arrange(fixture) {
      fixture.report('node-3', ['node-1'], { age: 40 })
      fixture.report('node-2', ['node-3'])
    },
  },
  {
    name: 'no other node announces its Service',
    arrange: ({ api }) => api.delete(SERVICE_L2_STATUSES, { namespace: NAMESPACE, name: 'l2-web' }),
    state: 'NotAnnounced',
  },
  {
    name: 'a webhook call has failed',
    arrange: ({ context }) => publishReport(context, { webhookError: { value: 'timeout' } }),
  },
  {
    name: 'it ran the only controller',
    arrange(fixture) {
      fixture.context.cluster.stopLeader()
      const spec = { leaseDurationSeconds: 15, renewTime: fixture.ago(40) }
      fixture.api.patch(LEASES, { namespace: NAMESPACE, name: 'metallb-controller' }, { spec })
    },
    codes: ['noLeader'],
  },
]

for (const { name, arrange, codes = [], state = 'Announced' } of OUTAGES) {
  test(`status, doctor, get and explain name a dead node first if ${name}`, async () => {
    const fixture = new Fixture()
    const { context } = fixture
    fixture.announceByBgp('node-3')
    assert.equal((await readClusterStatus(context)).services[0]?.announcers?.length, 2)
    fixture.report('node-1', ['node-3'])
    arrange(fixture)

    const { findings, nodes, services } = await readClusterStatus(context)
    assert.deepEqual(
      findings.map(({ code }) => code),
      ['speakerUnreachable', ...codes],
    )
    assert.deepEqual(
      findings[0]?.concerns?.filter((one) => one.startsWith('Node ')),
      ['Node node-3'],
    )
    assert.partialDeepStrictEqual(nodes[0], { name: 'node-3', unresponsive: true, announces: { layer2: 0, bgp: 0 } })
    assert.equal(services[0]?.state, state)
    assert.doesNotMatch(JSON.stringify(services[0]?.announcers), /node-3/)

    for (const [command, expected] of [
      [
        () => runStatus(context, TABLE),
        /UTC NODES (1 of 2|2 of 3) can announce (?=[^(]*\(speakerUnreachable\))([^(]*node-3|[^(]*\(\w+\) Affects: Node node-3)/,
      ],
      [() => runDoctor(context, TABLE), /^[^✗]*✗ Nodes: (1 of 2|2 of 3) ready/],
      [() => runGet(context, ['nodes'], TABLE), /LAYER2 BGP node-3 Unresponsive/],
      [() => runExplain(context, ['node', 'node-3'], TABLE), /it does not answer the other speakers/],
      [
        () => runExplain(context, ['service', 'default/web'], TABLE),
        state === 'Announced' ? /announced by node-1/ : /Check the node's power/,
      ],
    ] as const) {
      const text = await fixture.print(command)
      assert.match(text, expected)
      assert.doesNotMatch(text, /firewall/)
    }
  })
}

const OLDER_FAILURES: readonly Case[] = [
  {
    name: 'a live speaker has long seen',
    arrange: (fixture) => fixture.report('node-2', ['node-3'], { outcome: 'timeout', failureAge: 50 }),
  },
  {
    name: 'the dead speaker had reported itself',
    arrange(fixture) {
      fixture.report('node-3', [], { age: 20, outcome: 'timeout' })
      fixture.report('node-2', ['node-3'], { outcome: 'timeout' })
    },
  },
  {
    name: 'the controller had reported',
    arrange: (fixture) => publishReport(fixture.context, { at: fixture.ago(120), webhookError: { value: 'timeout' } }),
    codes: ['webhookUnreachable'],
  },
]

for (const { name, arrange, codes = ['dataPathFailed'] } of OLDER_FAILURES) {
  test(`status does not blame a dead node for an older failure that ${name}`, async () => {
    const fixture = new Fixture()
    fixture.report('node-1', ['node-3'])
    arrange(fixture)

    const { findings, services } = await readClusterStatus(fixture.context)

    assert.deepEqual(
      findings.map(({ code }) => code),
      ['speakerUnreachable', ...codes],
    )
    assert.deepEqual(findings[0]?.concerns, ['Node node-3'])
    assert.notEqual(services[0]?.code, 'speakerUnreachable')
  })
}

const LIVE_NODES: readonly Case[] = [
  {
    name: 'has just started',
    arrange: (fixture) => fixture.putSpeaker('node-3', { running: { startedAt: fixture.ago(3) } }),
    codes: [],
  },
  {
    name: 'is in a crash loop',
    arrange: (fixture) => fixture.putSpeaker('node-3', { waiting: { reason: 'CrashLoopBackOff' } }),
    codes: ['speakerMissing'],
  },
  { name: 'is behind a firewall', arrange: (fixture) => fixture.report('node-3', ['node-1']) },
  {
    name: 'has never been heard by the reporting speaker',
    arrange: (fixture) => fixture.report('node-1', ['node-3'], { cause: 'NeverHeard' }),
  },
  {
    name: 'has restarted behind a firewall',
    arrange: (fixture) => fixture.report('node-3', ['node-1'], { cause: 'NeverHeard' }),
  },
  { name: 'has written its state since', arrange: (fixture) => fixture.report('node-3', [], { age: 1 }) },
  {
    name: 'has written its state since, but before a report about another node',
    arrange(fixture) {
      fixture.report('node-3', [], { age: 3 })
      fixture.report('node-2', ['node-4'], { age: 1 })
    },
  },
]

for (const { name, arrange, codes = ['speakerUnreachable'] } of LIVE_NODES) {
  test(`status calls no node unresponsive if a speaker that was reported as unreachable ${name}`, async () => {
    const fixture = new Fixture()
    fixture.report('node-1', ['node-3'])
    arrange(fixture)
    const { findings, nodes } = await readClusterStatus(fixture.context)
    assert.deepEqual(
      nodes.filter(({ unresponsive }) => unresponsive),
      [],
    )
    assert.deepEqual(
      findings.map(({ code }) => code),
      codes,
    )
  })
}

for (const { bfdStatus, shown, deniesBfd } of [
  { bfdStatus: 'up', shown: 'Unknown', deniesBfd: false },
  { bfdStatus: 'N/A', shown: 'N/A', deniesBfd: true },
]) {
  test(`peers and explain show the BFD state ${bfdStatus} of a dead node as ${shown}`, async () => {
    const fixture = new Fixture()
    const { api, context } = fixture
    if (bfdStatus === 'up') {
      api.put(BFD_PROFILES, { metadata: { namespace: NAMESPACE, name: 'fast' }, spec: {} })
      api.put(BGP_PEERS, buildPeerObject('tor', { peerAddress: '10.0.0.254', bfdProfile: 'fast' }))
    }
    for (const node of ['node-1', 'node-2', 'node-3']) {
      fixture.announceByBgp(node)
      api.put(BGP_SESSION_STATES, {
        metadata: { namespace: NAMESPACE, name: `${node}-tor` },
        status: { node, bgpPeer: 'tor', peer: '10.0.0.254', bgpStatus: 'Established', holdTime: '30s', bfdStatus },
      })
    }
    fixture.report('node-1', ['node-3'])

    const table = await fixture.print(() => runPeers(context, [], TABLE))
    assert.ok(table.includes(`node-3 tor 10.0.0.254 Unknown ${shown}`), table)

    const explanation = await fixture.print(() => runExplain(context, ['service', 'default/web'], TABLE))
    assert.equal(explanation.includes('without BFD'), deniesBfd, explanation)
  })
}
