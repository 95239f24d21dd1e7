// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkTarget, type TargetCheckInput } from './check-target.ts'

const HTTP = { name: 'http', port: 80, protocol: 'TCP' }
const buildService = (spec: object = {}, ips = ['192.0.2.1']) => ({
  spec: { ports: [HTTP], selector: { app: 'a' }, ipFamilies: ['IPv4'], ...spec },
  status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } },
})
const buildSlice = (endpoint: object = {}, fields: object = {}) => ({
  addressType: 'IPv4',
  ports: [HTTP],
  endpoints: [{ addresses: ['10.244.0.1'], nodeName: 'n1', conditions: { ready: true }, ...endpoint }],
  ...fields,
})
const BOTH = ['192.0.2.1', '2001:db8::1']
const DUAL_STACK = { ipFamilies: ['IPv4', 'IPv6'] }
const LOCAL = { externalTrafficPolicy: 'Local' }
const OTHER_CLASS = { loadBalancerClass: 'example.com/lb' }
const NO_ENDPOINT = 'd/new has no ready IPv4 endpoint; check its Pods'

const CASES: readonly Readonly<{
  name: string
  input: Partial<TargetCheckInput>
  problem?: string
  warning?: RegExp
}>[] = [
  {
    name: 'accepts a target with more ports than the source',
    input: { target: buildService({ ports: [HTTP, { name: 'tls', port: 443 }] }) },
  },
  { name: 'accepts an endpoint without conditions', input: { slices: [buildSlice({ conditions: {} })] } },
  { name: 'refuses a target without EndpointSlices', input: { slices: [] }, problem: NO_ENDPOINT },
  {
    name: 'refuses an endpoint that is serving but not ready',
    input: { slices: [buildSlice({ conditions: { ready: false, serving: true } })] },
    problem: NO_ENDPOINT,
  },
  {
    name: 'refuses an endpoint that is ready but terminating',
    input: { slices: [buildSlice({ conditions: { ready: true, terminating: true } })] },
    problem: NO_ENDPOINT,
  },
  {
    name: 'accepts Services without selectors whose EndpointSlices are written by hand',
    input: {
      source: buildService({ selector: undefined }),
      target: buildService({ selector: undefined }),
      slices: [buildSlice({ nodeName: undefined })],
    },
  },
  {
    name: 'points to the EndpointSlices of a target without a selector',
    input: { target: buildService({ selector: undefined }), slices: [] },
    problem: 'd/new has no ready IPv4 endpoint; it has no selector, so check its EndpointSlices',
  },
  {
    name: 'refuses a target that lacks a port number',
    input: { target: buildService({ ports: [{ ...HTTP, port: 8443 }] }) },
    problem: 'd/new lacks port 80/TCP of d/old',
  },
  {
    name: 'refuses a target that has the port number with another protocol',
    input: { source: buildService({ ports: [HTTP, { port: 80, protocol: 'UDP' }] }) },
    problem: 'd/new lacks port 80/UDP of d/old',
  },
  {
    name: 'ignores the port names of the source',
    input: { source: buildService({ ports: [{ name: 'web', port: 80 }] }) },
  },
  {
    name: 'refuses a port that no ready endpoint serves',
    input: { slices: [buildSlice({}, { ports: [] }), buildSlice({ conditions: { ready: false } })] },
    problem: 'd/new has no ready IPv4 endpoint for port 80/TCP; check the targetPort',
  },
  {
    name: 'needs a ready endpoint in each family that moves',
    input: { source: buildService(DUAL_STACK, BOTH), target: buildService(DUAL_STACK), addresses: BOTH },
    problem: 'd/new has no ready IPv6 endpoint; check its Pods',
  },
  {
    name: 'refuses a target that lacks a family of the source',
    input: { source: buildService(DUAL_STACK, BOTH), addresses: BOTH },
    problem: 'd/new lacks IPv6 in spec.ipFamilies',
  },
  { name: 'ignores a reserved family that the source does not use', input: { addresses: BOTH } },
  {
    name: 'needs an endpoint on a node with externalTrafficPolicy Local',
    input: { source: buildService(LOCAL), target: buildService(LOCAL), slices: [buildSlice({ nodeName: undefined })] },
    problem: 'd/new has no ready IPv4 endpoint on a node, which externalTrafficPolicy Local requires; check its Pods',
  },
  {
    name: 'warns that the client addresses get lost',
    input: { source: buildService(LOCAL) },
    warning: /Cluster: its Pods will not see/,
  },
  {
    name: 'warns that fewer nodes announce',
    input: { target: buildService(LOCAL) },
    warning: /Local: only nodes with its Pods/,
  },
  {
    name: 'checks the endpoints if the source is deleted, and warns that its ports are unknown',
    input: { source: null, slices: [] },
    problem: NO_ENDPOINT,
    warning: /ports cannot be compared/,
  },
  {
    name: 'refuses a target of another class',
    input: { target: buildService(OTHER_CLASS) },
    problem:
      'd/new has the loadBalancerClass "example.com/lb" and no address from a pool, so it may belong to another load balancer',
  },
  {
    name: 'accepts the class of the source',
    input: { source: buildService(OTHER_CLASS), target: buildService(OTHER_CLASS) },
  },
  {
    name: 'accepts another class if the target has an address from a pool',
    input: {
      target: { ...buildService(OTHER_CLASS), metadata: { annotations: { 'metallb.io/ip-allocated-from-pool': 'p' } } },
    },
  },
]

for (const { name, input, problem, warning = /^$/ } of CASES) {
  test(`checkTarget ${name}`, () => {
    const defaults = {
      source: buildService(),
      target: buildService(),
      slices: [buildSlice()],
      addresses: ['192.0.2.1'],
    }
    const { problems, warnings } = checkTarget({ from: 'd/old', to: 'd/new', ...defaults, ...input })
    assert.deepEqual(problems, problem === undefined ? [] : [problem])
    assert.match(warnings.join('\n'), warning)
  })
}
