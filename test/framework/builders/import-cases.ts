// SPDX-License-Identifier: Apache-2.0
/** Builds the YAML input of `metallb import`, and runs tables of cases. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import { runCommandLine } from '../fake/cli-command-line.ts'
import { FakeCommandContext } from '../fake/cli-context.ts'

export async function run(command: readonly string[], documents: readonly string[]) {
  const directory = mkdtempSync(join(tmpdir(), 'import-'))
  const file = join(directory, 'in.yaml')
  writeFileSync(file, documents.join('---\n'))

  const context = new FakeCommandContext()
  const status = await runCommandLine(context, [...command, file]).finally(() => rmSync(directory, { recursive: true }))
  return { status, stdout: context.stdout, stderr: context.stderr.replaceAll(directory, '') }
}

export const PASSWORD = '73219'
export const object = (apiVersion: string, kind: string, metadata: string, body: string) =>
  `apiVersion: ${apiVersion}\nkind: ${kind}\nmetadata: {name: ${metadata}}\n${body}\n`
export const cilium = (kind: string, name: string, spec: string) =>
  object('cilium.io/v2alpha1', `Cilium${kind}`, name, `spec: {${spec}}`)
export const pool = (spec: string, name = 'lan') => cilium('LoadBalancerIPPool', name, spec)
export const l2Policy = (spec: string) => cilium('L2AnnouncementPolicy', 'l2', `loadBalancerIPs: true, ${spec}`)
export const configMap = (data: string) => object('v1', 'ConfigMap', 'kubevip', `data: {${data}}`)
export const service = (metadata: string, ip: string, spec = '') =>
  object(
    'v1',
    'Service',
    metadata,
    `spec: {type: LoadBalancer, ports: [{port: 80}], ${spec}}\nstatus: {loadBalancer: {ingress: [{ip: ${ip}}]}}`,
  )
export const node = (name: string, labels: string, ip: string) =>
  object('v1', 'Node', `${name}, labels: {${labels}}`, `status: {addresses: [{type: InternalIP, address: ${ip}}]}`)

export function formatKubeVipPodSpec(variables: object, rest = ''): string {
  const env = Object.entries({ svc_enable: 'true', ...variables }).map(([name, value]) => ({ name, value }))
  return `{containers: [{name: a, image: "ghcr.io/kube-vip/kube-vip:v0.8.2", env: ${JSON.stringify(env)}}], ${rest}}`
}

export const kubeVip = (variables: object, rest = '') =>
  object('apps/v1', 'DaemonSet', 'kube-vip', `spec: {template: {spec: ${formatKubeVipPodSpec(variables, rest)}}}`)

export const LAN = pool('blocks: [{start: 10.1.0.10, stop: 10.1.0.20}]')
export const RANGE = configMap('range-global: 10.1.0.10-10.1.0.20')
export const bgpResources = (config: string, entry: string) => [
  cilium(
    'BGPClusterConfig',
    'c',
    'bgpInstances: [{name: i, localASN: 64500, peers: [{name: tor, peerASN: 64501, peerAddress: 10.0.0.1, peerConfigRef: {name: p}}]}]',
  ),
  cilium('BGPPeerConfig', 'p', `families: [{afi: ipv4, safi: unicast, advertisements: {}}], ${config}`),
  cilium(
    'BGPAdvertisement',
    'a',
    `advertisements: [{advertisementType: PodCIDR}, {advertisementType: Service, ${entry}}]`,
  ),
]

/**
 * A test case of `metallb import`. `specs` maps `Kind name` of a generated object to its expected spec in YAML, or to
 * the string `null` if the object must not exist.
 */
export type ImportCase = Readonly<{
  name: string
  input: readonly string[]
  specs?: Readonly<Record<string, string>>
  report?: readonly RegExp[]
  status?: number
}>

/** Registers a test for each case. */
export function registerImportCases(cases: readonly ImportCase[]): void {
  for (const { name, input, specs = {}, report = [], status = 0 } of cases) {
    test(`import ${name}`, async () => {
      const result = await run(['import'], input)
      assert.equal(result.status, status, result.stderr)

      const manifests = parseAllDocuments(result.stdout).map((document) => document.toJS())
      for (const [key, spec] of Object.entries(specs)) {
        const found = manifests.find(({ kind, metadata }) => `${kind} ${metadata.name}` === key)
        assert.deepEqual(found?.spec, spec === 'null' ? undefined : parse(`{${spec}}`), key)
      }

      for (const pattern of report) assert.match(result.stderr, pattern)
      assert(!(result.stdout + result.stderr).includes(PASSWORD))
      assert.deepEqual(await run(['import'], input.toReversed()), result, 'the order of the input must not matter')

      if (manifests.length === 0) return
      const checked = await run(['check', '--no-cluster'], [result.stdout])
      assert.equal(checked.status, 0, checked.stdout + checked.stderr)
    })
  }
}
