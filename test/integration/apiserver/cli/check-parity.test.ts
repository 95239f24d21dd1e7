// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that `metallb check` rejects exactly what a cluster rejects. The objects in the project's files are sent to an
 * API server with strict validation, and YAML texts are passed to kubectl. Errors that involve several objects are left
 * to the webhook tests.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { runCheck } from '../../../../src/cli/check/main.ts'
import { SCHEMA_PROBLEM_CODES } from '../../../../src/manifests/validate-against-crd.ts'
import { CEL_VALIDATED_CODES } from '../../../../src/model/config/problem-codes.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, forEachConcurrently } from '../../../framework/apiserver/apply-manifests.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { buildNamespace } from '../../../framework/apiserver/object-builders.ts'
import { collectFileCases, collectServiceCases, type SchemaCase } from './schema-corpus.ts'

const OPTIONS = { strict: false, lbClass: [], podNetwork: [], serviceNetwork: [], output: 'json' } as const
let server: ApiServer
const directory = mkdtempSync(join(tmpdir(), 'metallb-verdicts-'))

before(async () => {
  server = await startApiServer({ audit: false })
  await server.client.apply(buildNamespace())
  await applyCrds(server.client)
})
after(async () => {
  rmSync(directory, { recursive: true })
  await server.stop()
})

/** Codes of the problems that an API server can detect from a single object. */
const SINGLE_OBJECT_CODES: ReadonlySet<string> = new Set([
  ...SCHEMA_PROBLEM_CODES,
  ...CEL_VALIDATED_CODES,
  'invalidMetadata',
  'invalidName',
  'noName',
  'notAnObject',
  'notYaml',
])

type CheckProblem = Readonly<{ severity: string; code: string; field: string; message: string }>

/** Returns the errors for which `check` rejects a text, or '' if it accepts the text. */
async function getCheckErrors(text: string, name: string): Promise<string> {
  const file = join(directory, name)
  writeFileSync(file, text)
  const { problems }: { problems: readonly CheckProblem[] } = JSON.parse((await runCheck([file], OPTIONS)).text)
  const errors = problems.filter(({ severity, code, field }) => {
    const isDuration = code === 'invalidDuration' && /^spec\.(?:connectTime|gracefulRestart\.restartTime)$/.test(field)
    return severity === 'error' && (SINGLE_OBJECT_CODES.has(code) || isDuration)
  })
  return errors.map(({ field, message }) => `${field}: ${message}`).join('; ')
}

async function getServerError({ object }: SchemaCase): Promise<string> {
  const metadata = getNestedField(object, 'metadata')
  const objectNamespace = object['kind'] === 'Service' ? 'default' : 'metallb-system'
  const placed = {
    ...object,
    metadata: { ...Object(metadata), namespace: objectNamespace, resourceVersion: undefined },
  }
  const moved: Manifest = JSON.parse(JSON.stringify(placed))
  const path = `${(await server.client.resolvePath(moved)).replace(/\/[^/]*$/, '')}?dryRun=All&fieldValidation=Strict`
  const { status, body } = await server.client.send('POST', path, { body: moved })
  return status === 201 ? '' : JSON.stringify(getNestedField(body, 'message') ?? status)
}

type IsDifferent = (results: Readonly<{ cluster: string; offline: string }>) => boolean
const isFalsePositive: IsDifferent = ({ cluster, offline }) => cluster === '' && offline !== ''

async function findDifferences(
  cases: readonly SchemaCase[],
  isDifferent: IsDifferent = ({ cluster, offline }) => (cluster === '') !== (offline === ''),
): Promise<string[]> {
  const found: string[] = []
  let count = 0
  await forEachConcurrently(cases, 8, async (one) => {
    const [cluster, offline] = [
      await getServerError(one),
      await getCheckErrors(JSON.stringify(one.object), `${count++}.json`),
    ]
    if (isDifferent({ cluster, offline })) {
      found.push(`${one.name} ${JSON.stringify(one.object)}: server ${cluster}; check ${offline}`)
    }
  })
  return found
}

test("metallb check and the API server agree on the validity of every metallb.io object in the project's files", async (context) => {
  // A v1beta1 BGPPeer needs the conversion webhook, which another test covers.
  const cases = collectFileCases().filter(
    ({ object }) => object['apiVersion'] !== 'metallb.io/v1beta1' || object['kind'] !== 'BGPPeer',
  )
  context.diagnostic(`${cases.length} objects`)
  assert.deepEqual(await findDifferences(cases), [])
})

test("metallb check rejects no LoadBalancer Service in the project's files that the API server accepts", async (context) => {
  const cases = collectServiceCases()
  context.diagnostic(`${cases.length} objects`)
  assert.deepEqual(await findDifferences(cases, isFalsePositive), [])
})

const buildPoolYaml = (metadata: string, rest = '') =>
  `apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: {namespace: metallb-system, ${metadata}}\nspec: {addresses: [192.0.2.0/28]}\n${rest}`
const POOL = buildPoolYaml('name: a')
const buildServiceYaml = (metadata: string, spec: string, rest = '') =>
  `apiVersion: v1\nkind: Service\nmetadata: {name: s${metadata}}\n${rest}spec: {type: LoadBalancer, ports: [{port: 80}]${spec}}\n`
const buildListYaml = (items: string) => `apiVersion: v1\nkind: List\nitems:\n${items}`
const ITEM = `- ${POOL.trimEnd().replaceAll('\n', '\n  ')}\n`

/** Each case has a name, the YAML text, and whether it is rejected. */
const YAML_CASES: readonly Readonly<{ name: string; text: string; isRejected: boolean }>[] = [
  { name: 'a valid pool', text: POOL, isRejected: false },
  {
    name: 'an empty status as Go programs print it',
    text: buildPoolYaml('name: a, creationTimestamp: null', 'status: {}\n'),
    isRejected: false,
  },
  { name: 'an unknown status field', text: buildPoolYaml('name: a', 'status: {a: b}\n'), isRejected: true },
  { name: 'an unknown spec field', text: POOL.replace('addresses', 'auto: true, addresses'), isRejected: true },
  { name: 'annotations outside metadata', text: buildServiceYaml('', '', 'annotations: {a: b}\n'), isRejected: true },
  { name: 'a misspelt metadata field', text: buildServiceYaml(', anotations: {a: b}', ''), isRejected: true },
  { name: 'a misspelt spec field', text: buildServiceYaml('', ', loadBalancerIp: 192.0.2.1'), isRejected: true },
  { name: 'a valid Service', text: buildServiceYaml('', ''), isRejected: false },
  { name: 'a numeric annotation value', text: buildServiceYaml(', annotations: {a: 7}', ''), isRejected: true },
  { name: 'a tab used as indentation', text: POOL.replace('spec: {', 'spec:\n\t{'), isRejected: true },
  { name: 'a tab inside a flow mapping', text: POOL.replace('spec: {', 'spec: {\n\t\n  '), isRejected: false },
  { name: 'a List', text: buildListYaml(ITEM), isRejected: false },
  {
    name: 'a nested List',
    text: buildListYaml(`- apiVersion: v1\n  kind: List\n  items:\n  ${ITEM.replaceAll('\n', '\n  ')}`),
    isRejected: true,
  },
  { name: 'a %YAML 1.1 directive', text: `%YAML 1.1\n---\n${POOL}`, isRejected: true },
  { name: 'a %YAML 1.2 directive', text: `%YAML 1.2\n---\n${POOL}`, isRejected: true },
  { name: 'a comment after the document separator', text: `--- # a\n${POOL}`, isRejected: false },
  { name: 'a missing kind', text: POOL.replace(/kind.*\n/, ''), isRejected: true },
  { name: 'an unknown kind', text: POOL.replace('IPAddressPool', 'IPAdressPool'), isRejected: true },
  { name: 'a missing name', text: buildPoolYaml('labels: {}'), isRejected: true },
  { name: 'a duplicate key', text: `${POOL}kind: IPAddressPool\n`, isRejected: false },
]
for (const { name, text, isRejected } of YAML_CASES) {
  test(`metallb check and kubectl agree on the validity of a manifest with ${name}`, async () => {
    const offline = await getCheckErrors(text, 'text.yaml')
    const args = ['apply', '--dry-run=server', '--validate=strict', `--kubeconfig=${server.kubeconfig}`, '-f', '-']
    const { status, stderr } = spawnSync(server.kubectl, args, { encoding: 'utf8', input: text })
    assert.deepEqual([status !== 0, offline !== ''], [isRejected, isRejected], `${stderr}\n${offline}`)
  })
}
