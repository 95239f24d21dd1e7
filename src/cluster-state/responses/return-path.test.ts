// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { INSTALLED_FACTS } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { buildStatusSources, startController } from '../../../test/framework/builders/diagnostics/controller.ts'
import {
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { explainServiceReturnPath } from '../../features/return-path/status.ts'
import { CRD_OUTDATED_CONDITION } from '../../lib/kube-object.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import { explain } from './explain.ts'
import { buildDoctorResponse, buildStatusResponse } from './status-and-doctor-responses.ts'

const GATEWAY = '192.0.2.1'
const OFF = {}
const report = (state: string, fields: object = {}) => ({
  returnPath: { gateways: [{ address: GATEWAY, state, ...fields }] },
})
const withCondition = (code: string) => ({ conditions: [{ type: `metallb.io/${code}`, status: 'True' }] })
const withNetwork = (prefix: string) => ({ networks: [{ prefix }] })

const SECOND_POOL = [
  buildPoolObject('lab', ['198.51.100.16/28'], { gateways: ['198.51.100.1'], autoAssign: false }),
  buildCoreObject(
    'Service',
    'lab',
    { spec: { type: 'LoadBalancer', loadBalancerIP: '198.51.100.16', ports: [{ port: 80 }] } },
    { namespace: 'shop' },
  ),
]

type Setup = Readonly<{
  /** The status of the speakers on n1 and n2. */
  statuses: readonly object[]
  advertisement?: object
  isAnnounced?: boolean
  protocol?: 'layer2' | 'bgp'
  /** Adds the pool `lab` with another gateway, and a Service that uses it. */
  hasSecondPool?: boolean
}>

async function buildSources(context: TestContext, setup: Setup) {
  const { statuses, advertisement = {}, isAnnounced = true, protocol = 'layer2' } = setup
  const controller = await startController([
    buildPoolObject('dmz', ['192.0.2.16/28'], { gateways: [GATEWAY] }),
    ...(setup.hasSecondPool ? SECOND_POOL : []),
    buildL2Advertisement('dmz', advertisement),
    buildNodeObject('n1', { dmz: 'yes' }),
    buildNodeObject('n2'),
    buildCoreObject('Service', 'web', { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } }, { namespace: 'shop' }),
  ])
  context.after(() => controller.stop())
  const states = statuses.map((status, index) =>
    parseConfigurationState({ metadata: { name: `speaker-n${index + 1}` }, status }),
  )
  const announcing = isAnnounced ? [{ node: 'n1', protocol, via: [] }] : []
  const announcers = new Map([
    ['shop/web', announcing],
    ['shop/lab', announcing],
  ])
  return {
    ...(await buildStatusSources(controller, announcers)),
    cluster: { ...INSTALLED_FACTS, states },
  }
}

const DOCTOR_CASES: readonly (Setup & Readonly<{ name: string; expected: string; message?: RegExp }>)[] = [
  { name: 'the gateway answers', statuses: [report('Reachable'), report('Unknown')], expected: 'passed' },
  {
    name: 'no speaker has the return path on',
    statuses: [withNetwork('192.0.2.0/24'), OFF],
    expected: 'failed returnPathOff',
    message: /pool dmz has no effect, .*\. Set the Helm value speaker\.returnPath=true\.$/,
  },
  {
    name: 'one speaker has the return path off',
    statuses: [report('Reachable'), OFF],
    expected: 'failed returnPathOff',
    message: /Finish the rollout/,
  },
  {
    name: 'only a speaker that does not announce the pool has the return path off',
    statuses: [report('Reachable'), OFF],
    advertisement: { nodeSelectors: [{ matchLabels: { dmz: 'yes' } }] },
    expected: 'passed',
  },
  {
    name: 'all speakers report that the gateway is on no link',
    statuses: [{ ...report('NotOnLink'), ...withCondition('returnPathDisabled') }, report('NotOnLink')],
    expected: 'failed gatewayNotOnLink',
    message: /^Gateway 192\.0\.2\.1 of pool dmz is on no link of the nodes .* of an L2Advertisement\.$/,
  },
  {
    name: "the gateway is outside the pool's reported network",
    statuses: [withNetwork('192.0.2.16/28'), OFF],
    advertisement: { interfaces: ['eth1'] },
    expected: 'failed returnPathOff gatewayNotOnLink',
    message: /in none of the networks that the speakers report \(192\.0\.2\.16\/28\)/,
  },
  {
    name: 'the gateway may be on an interface without an address',
    statuses: [withNetwork('10.0.0.0/24'), OFF],
    advertisement: { interfaces: ['eth1'] },
    expected: 'failed returnPathOff',
  },
  { name: 'no speaker knows the state', statuses: [report('Unknown'), report('NotOnLink')], expected: 'unknown' },
  { name: 'a speaker reports a malformed state', statuses: [report('\u001b[2J')], expected: 'unknown' },
  {
    name: 'no announced Service needs the gateway',
    statuses: [report('Unknown')],
    isAnnounced: false,
    expected: 'notApplicable',
  },
  {
    name: 'an outdated CRD prunes the status',
    statuses: [{ conditions: [{ type: CRD_OUTDATED_CONDITION, status: 'True' }] }],
    expected: 'unknown',
  },
]
for (const { name, expected, message, ...setup } of DOCTOR_CASES) {
  test(`doctor's check of the gateways is "${expected}" if ${name}`, async (context) => {
    const sources = await buildSources(context, setup)
    const { checks, findings } = await buildDoctorResponse(sources)
    const check = checks.find(({ subject }) => subject === 'Gateways of pools') ?? assert.fail('the check is missing')
    const found = check.findings.flatMap((index) => findings[index] ?? [])
    assert.equal([check.result, ...found.map(({ code }) => code)].join(' '), expected)
    if (message) assert.match(found.at(-1)?.message ?? '', message)
  })
}

const STATUSES = [report('Reachable', { interface: 'eth1', method: 'PolicyRouting' }), report('NotOnLink')]
const ON_N1 = 'n1: replies go through gateway 192.0.2.1 on eth1, by policy routing, except to clients on that link'
const EXPLAIN_CASES = [
  { kind: 'service', name: 'shop/web', expected: [ON_N1] },
  {
    kind: 'pool',
    name: 'dmz',
    expected: [ON_N1, 'n2: gateway 192.0.2.1 is on no link of the node, so replies follow the routing table'],
  },
]
for (const { kind, name, expected } of EXPLAIN_CASES) {
  test(`explain shows the return path of a ${kind} on the nodes that announce it`, async (context) => {
    const sources = await buildSources(context, { statuses: STATUSES })
    const { steps } = await explain(sources, { kind, name, nowMs: 0 })
    const facts = steps.find(({ title }) => title === 'Return path')?.facts ?? []
    assert.deepEqual(
      facts.map(({ subject, text }) => `${subject}: ${text}`),
      expected,
    )
  })
}

for (const { name, fields, expected } of [
  { name: 'redirects them', fields: { method: 'Duplicate' }, expected: '' },
  { name: 'has no rules', fields: {}, expected: ', except to clients on that link' },
]) {
  test(`explain says where the replies of a BGP-only Service go if the node ${name}`, async (context) => {
    const statuses = [report('Reachable', { interface: 'eth0', ...fields })]
    const sources = await buildSources(context, { statuses, protocol: 'bgp' })
    const { steps } = await explain(sources, { kind: 'service', name: 'shop/web', nowMs: 0 })
    const [fact] = steps.find(({ title }) => title === 'Return path')?.facts ?? []
    assert.equal(fact?.text, `replies go through gateway 192.0.2.1 on eth0${expected}`)
  })
}

test('explain says that replies follow the routing table if the pool has no gateway of their family', async (context) => {
  const status = await buildStatusResponse(await buildSources(context, { statuses: STATUSES }))
  const web = status.services.find(({ service }) => service === 'shop/web') ?? assert.fail('the Service is missing')

  const [step] = explainServiceReturnPath({ ...web, addresses: ['2001:db8::1'] }, status)

  assert.equal(
    step?.facts[0]?.text,
    "replies from 2001:db8::1 follow the node's routing table, because pool dmz has no gateway for it",
  )
})

test('explain does not claim that replies use the gateway of a node whose nftables agent is missing', async (context) => {
  const statuses = [{ ...report('Reachable'), ...withCondition('nftablesAgentMissing') }]
  const sources = await buildSources(context, { statuses })
  const { steps } = await explain(sources, { kind: 'service', name: 'shop/web', nowMs: 0 })
  assert.match(
    steps.find(({ title }) => title === 'Return path')?.facts[0]?.text ?? '',
    /^gateway 192\.0\.2\.1 answers, but the node may lack the rules that send replies there \(run doctor\)$/,
  )
})

const WORDING_CASES = [
  {
    name: 'one pool whose gateway has no effect',
    statuses: [OFF],
    expected:
      'The field spec.gateways of pool dmz has no effect, because the speaker runs without --return-path. Set the Helm value speaker.returnPath=true.',
  },
  {
    name: 'two pools whose gateways have no effect',
    statuses: [OFF],
    hasSecondPool: true,
    expected:
      'The field spec.gateways of pools dmz and lab has no effect, because the speaker runs without --return-path. Set the Helm value speaker.returnPath=true.',
  },
  {
    name: 'one gateway in an unknown state',
    statuses: [report('Unknown')],
    expected: 'no speaker reports that gateway 192.0.2.1 answers',
  },
  {
    name: 'two gateways in an unknown state',
    statuses: [report('Unknown')],
    hasSecondPool: true,
    expected: 'no speaker reports that gateways 192.0.2.1 and 198.51.100.1 answer',
  },
  {
    name: 'one unused gateway',
    statuses: [report('Unknown')],
    isAnnounced: false,
    expected: 'Gateway 192.0.2.1 is not checked, because no announced Service uses it.',
  },
  {
    name: 'two unused gateways',
    statuses: [report('Unknown')],
    isAnnounced: false,
    hasSecondPool: true,
    expected: 'Gateways 192.0.2.1 and 198.51.100.1 are not checked, because no announced Service uses them.',
  },
]
for (const { name, expected, ...setup } of WORDING_CASES) {
  test(`doctor names ${name}`, async (context) => {
    const response = await buildDoctorResponse(await buildSources(context, setup))

    const texts = JSON.stringify(response).split('"')
    assert.equal(
      texts.find((text) => /spec\.gateways of|gateways? 192\./i.test(text)),
      expected,
    )
  })
}
