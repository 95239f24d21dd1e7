// SPDX-License-Identifier: Apache-2.0
/** Tests which values add the nftables agent to the speaker Pods, and its image and resources. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { V1Container } from '@kubernetes/client-node'
import { parseAllDocuments } from 'yaml'
import { renderChart } from '../../tools/generate/render-chart.ts'

function renderContainers(values: object, ...flags: readonly string[]): V1Container[] {
  return parseContainers(renderChart(JSON.stringify(values), '--show-only=templates/speaker.yaml', ...flags))
}

function parseContainers(text: string): V1Container[] {
  const daemonSet = parseAllDocuments(text).find((document) => document.get('kind') === 'DaemonSet')
  return daemonSet?.toJS().spec.template.spec.containers
}

const [AUTO, FORWARDING, RETRY] = ['--connection-forwarding=auto', '--connection-forwarding', '--connection-retry']
const FLAG_CASES = [
  { set: '--set=speaker.connectionForwarding=null', expected: [AUTO, RETRY] },
  { set: '--set=speaker.connectionForwarding=true', expected: [FORWARDING, RETRY] },
  { set: '--set=speaker.connectionForwarding=false', expected: [] },
  { set: '--set-string=speaker.connectionForwarding=false', expected: [] },
  { set: '--set=speaker.connectionRetry=false', expected: [AUTO] },
  { set: '--set=speaker.connectionRetry=true', expected: [RETRY, AUTO] },
  { set: '--set=speaker.connectionForwarding=false,speaker.connectionRetry=true', expected: [RETRY] },
  { set: '--set-string=speaker.connectionForwarding=true,speaker.connectionRetry=false', expected: [FORWARDING] },
]
for (const { set, expected } of FLAG_CASES) {
  test(`the chart renders ${expected.join(' ') || 'no agent'} for ${set}`, () => {
    const [speaker, agent] = renderContainers({}, set)
    assert.deepEqual(
      speaker?.args?.filter((flag) => flag.startsWith('--connection-')),
      expected,
    )
    assert.equal(agent !== undefined, expected.length > 0)
  })
}

test('the chart rejects an unknown value of speaker.connectionForwarding', () => {
  assert.throws(() => renderChart('speaker: {connectionForwarding: always}'), /connectionForwarding.*auto/)
})

const listFeatureFlags = (container?: V1Container) => container?.args?.filter((flag) => !/port=/.test(flag))
const readManifest = (file: string) => readFileSync(join(import.meta.dirname, '../../deploy/manifests', file), 'utf8')

test('metallb-native.yaml has neither the agent nor its flags', () => {
  assert.doesNotMatch(readManifest('metallb-native.yaml'), /NET_ADMIN|- --connection-/)
})

test("metallb-with-agent.yaml has the agent and the features of the chart's defaults", () => {
  const [speaker, agent] = parseContainers(readManifest('with-agent/metallb-with-agent.yaml'))
  const [defaultSpeaker, defaultAgent] = renderContainers({})

  assert.equal(agent?.name, 'nftables-agent')
  assert.deepEqual(agent, defaultAgent)
  assert.deepEqual(listFeatureFlags(speaker), listFeatureFlags(defaultSpeaker))
})

// kubectl apply deletes no object, so one that only one of the files has would stay behind after a switch.
test('metallb-with-agent.yaml differs from metallb-native.yaml only in the Pod template of the speakers', () => {
  const [native, withAgent] = ['metallb-native.yaml', 'with-agent/metallb-with-agent.yaml'].map((file) => {
    const documents = parseAllDocuments(readManifest(file))
    documents.find((document) => document.get('kind') === 'DaemonSet')?.deleteIn(['spec', 'template', 'spec'])
    return documents.map((document) => document.toJS())
  })

  assert.deepEqual(withAgent, native)
})

test("the agent has the speaker's image and pull policy, its own command, and no probes", () => {
  const image = { repository: 'a.example/lb', tag: 'v9', digest: `sha256:${'a'.repeat(64)}`, pullPolicy: 'Never' }
  const [, agent] = renderContainers({ speaker: { image, command: '/wrapper' } })
  assert.ok(agent)
  assert.equal(agent.image, `a.example/lb:v9@${image.digest}`)
  assert.equal(agent.imagePullPolicy, 'Never')
  assert.deepEqual(agent.command, ['/nftables-agent'])
  assert.doesNotMatch(Object.keys(agent).join(), /Probe/)
})

const REQUESTS = { cpu: '5m', memory: '32Mi' }
const LIMIT_CASES = [
  { limits: { cpu: '100m', memory: '1Gi' }, requests: REQUESTS },
  { limits: { cpu: 1, memory: 200_000_000 }, requests: REQUESTS },
  { limits: { cpu: '.5', memory: '1E' }, requests: REQUESTS },
  { limits: { cpu: '1e-2', memory: '34M' }, requests: REQUESTS },
  { limits: { memory: '0.03Gi' }, requests: { cpu: '5m', memory: '0.03Gi' } },
  { limits: { cpu: '4m', memory: '33M' }, requests: { cpu: '4m', memory: '33M' } },
  { limits: { cpu: 0.002, memory: 33_554_431 }, requests: { cpu: 0.002, memory: 33_554_431 } },
  { limits: { cpu: '3000u', memory: '3E7' }, requests: { cpu: '3000u', memory: '3E7' } },
  { limits: { cpu: 0, memory: '32767Ki' }, requests: { cpu: 0, memory: '32767Ki' } },
]
for (const { limits, requests } of LIMIT_CASES) {
  test(`the agent inherits the limits ${JSON.stringify(limits)}, and requests at most those`, () => {
    const [, agent] = renderContainers({ speaker: { resources: { limits } } })
    assert.deepEqual(agent?.resources, { limits, requests })
  })
}

test("the agent inherits neither the speaker's requests nor its devices", () => {
  const resources = { requests: { cpu: 1, memory: '1Gi' }, limits: { cpu: null, 'example.org/nic': 1 } }
  assert.deepEqual(renderContainers({ speaker: { resources } })[1]?.resources, { requests: REQUESTS })
})

test("nftablesAgent.resources replaces the agent's default resources", () => {
  const resources = { limits: { memory: '16Mi' } }
  const [, agent] = renderContainers({ speaker: { resources: { limits: { cpu: 1 } } }, nftablesAgent: { resources } })
  assert.deepEqual(agent?.resources, resources)
})
