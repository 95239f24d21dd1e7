// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that `validateStructure` offline agrees with the API server: on whether an object is valid and, if so, on the
 * object after defaulting and pruning.
 *
 * The server has two sets of CRDs. For structural validation it gets the schemas under another group, without CEL rules
 * (which the model implements offline) and without the status subresource (so that status is validated too). For the
 * comparison of the CEL rules it gets the unmodified CRDs.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, applyCrds, CRDS, inParallel, readManifests } from '../../lab/cluster/apply.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { namespace } from '../../lab/cluster/objects.ts'
import { parseGlobalService } from '../../src/fleet/parse-global-service.ts'
import type { KubeObject } from '../../src/lib/object.ts'
import type { Problem } from '../../src/lib/problem.ts'
import { inspect } from '../../src/manifests/inspect.ts'
import { validateStructure } from '../../src/manifests/schema.ts'
import { draftModel } from '../../src/model/load.ts'
import { type Case, celCases, fieldCases, fileCases } from './schema-corpus.ts'

const SHAPE = 'shape.metallb.io'
const NAMESPACE = 'metallb-system'
let server: ApiServer

before(async () => {
  server = await startApiServer({ audit: false })
  await apply(server.client, [namespace(), ...readManifests(CRDS).flatMap(shapes)])
  await applyCrds(server.client)
})
after(async () => await server.stop())

/**
 * Returns one single-version CRD for each version of this CRD, in a group such as `v1beta1.shape.metallb.io`, so that
 * no conversion is needed.
 */
function shapes(crd: Manifest): Manifest[] {
  const text = JSON.stringify(crd['spec'], (key, value: unknown) => (LEFT_OUT.has(key) ? undefined : value))
  const spec: { names: { plural: string }; versions: { name: string }[] } = JSON.parse(text)
  return spec.versions.map((version) => {
    const group = `${version.name}.${SHAPE}`
    const alone = { ...spec, group, versions: [{ ...version, served: true, storage: true }] }
    return { ...crd, metadata: { name: `${spec.names.plural}.${group}` }, spec: alone }
  })
}

const LEFT_OUT = new Set(['x-kubernetes-validations', 'subresources', 'conversion'])

type Verdict = Readonly<{ object: unknown } | { refusal: string }>

async function askServer({ object }: Case, asShape: boolean): Promise<Verdict> {
  const [own, version = ''] = String(object['apiVersion']).split('/')
  const group = asShape ? `${version}.${SHAPE}` : own
  const plural = `${String(object['kind']).toLowerCase()}s`.replace(/(ity|us)s$/, (_, end) => PLURALS[end] ?? '')
  const path = `/apis/${group}/${version}/namespaces/${homeOf(object)}/${plural}`
  const body = { ...object, apiVersion: `${group}/${version}` }
  const answer = await server.client.send('POST', `${path}?dryRun=All`, { body })
  if (answer.status === 201) return { object: sections(answer.body) }
  assert.ok(answer.status >= 400 && answer.status < 500, `${answer.status} ${JSON.stringify(answer.body)}`)
  return { refusal: JSON.stringify(fieldAt(answer.body, 'message') ?? answer.status) }
}

/**
 * Returns the namespace in which an object takes effect: that of its Service for a GlobalService, otherwise
 * metallb-system.
 */
function homeOf(object: Case['object']): string {
  return object['kind'] === 'GlobalService' ? String(fieldAt(object, 'metadata', 'namespace')) : NAMESPACE
}

const PLURALS: Readonly<Record<string, string>> = { ity: 'ities', us: 'uses' }

/** Validates an object offline, including its status, because what the components write must be valid too. */
function askOurs({ object }: Case): Verdict {
  const home = fieldAt(object, 'metadata', 'namespace') ?? NAMESPACE
  if (home !== homeOf(object)) return { refusal: `it is in namespace ${JSON.stringify(home)}` }
  const written: KubeObject = JSON.parse(JSON.stringify(object))
  const structure = validateStructure(written)
  const errors = structure.problems.filter(({ severity }) => severity === 'error')
  const refusal = errors.map(({ field, message }) => `${field}: ${message}`).join('; ')
  return structure.ok ? { object: sections(structure.object) } : { refusal }
}

const sections = (object: unknown) => ({ spec: fieldAt(object, 'spec'), status: fieldAt(object, 'status') })

/** Describes how the server's result differs from the offline result. Returns undefined if they agree. */
async function difference(one: Case): Promise<string | undefined> {
  const [theirs, ours] = [await askServer(one, true), askOurs(one)]
  if ('refusal' in theirs && 'refusal' in ours) return undefined
  if ('refusal' in theirs) return `${one.name}: only the server refuses it: ${theirs.refusal}`
  if ('refusal' in ours) return `${one.name}: only we refuse it: ${ours.refusal}`
  const [left, right] = [sorted(theirs.object), sorted(ours.object)]
  return left === right ? undefined : `${one.name}: the server makes ${left} of it, we make ${right}`
}

function sorted(value: unknown): string {
  return JSON.stringify(value, (_, part: unknown) =>
    typeof part === 'object' && part !== null && !Array.isArray(part)
      ? Object.fromEntries(Object.entries(part).toSorted(([a], [b]) => (a < b ? -1 : 1)))
      : part,
  )
}

/** Returns the differences that match no expected pattern, and the expected patterns that match no difference. */
async function unexpected(cases: readonly Case[], expected: readonly RegExp[]): Promise<string[]> {
  const found: string[] = []
  await inParallel(cases, 8, async (one) => {
    const words = await difference(one)
    if (words !== undefined) found.push(words)
  })
  const idle = expected.filter((pattern) => !found.some((words) => pattern.test(words)))
  const strange = found.filter((words) => !expected.some((pattern) => pattern.test(words)))
  return [...strange, ...idle.map((pattern) => `no difference matches ${pattern}`)]
}

/** Up to Kubernetes 1.35, the server stores integers that MetalLB, which reads 32 bits, then fails to parse. */
const LARGE = /^BGPAdvertisement v1beta1 spec\.aggregationLength(?:V6)?: -?\d{10,}: only we refuse it/
const ON_PURPOSE: readonly RegExp[] = [
  // The server accepts a list as a timestamp. Only components write this status.
  /^ConfigurationState v1beta1 status\.conditions\.0\.lastTransitionTime: \[.*\]: only we refuse it/,
  /^GlobalService v1alpha1 status\.lastHeartbeatTime: \[.*\]: only we refuse it/,
  // Duplicate condition types are not detected offline, because this status is never read from a file.
  /^ConfigurationState v1beta1 status\.conditions: .* only the server refuses it: .* Duplicate value/,
]

test('validateStructure agrees with the API server on valid and invalid values of every field of every kind', async (context) => {
  const cases = fieldCases()
  context.diagnostic(`${cases.length} objects`)
  const minor = Number(fieldAt(await server.client.get('/version'), 'minor'))
  assert.deepEqual(await unexpected(cases, minor < 36 ? [LARGE, ...ON_PURPOSE] : ON_PURPOSE), [])
})

test("validateStructure agrees with the API server on the objects in the project's files", async (context) => {
  const cases = fileCases()
  context.diagnostic(`${cases.length} objects`)
  assert.deepEqual(await unexpected(cases, []), [])
})

/** Reports whether a problem that the model finds is also detected by the CEL rules of the CRDs. */
function isOfCel({ code, field }: Problem): boolean {
  if (code === 'invalidDuration') return field === 'spec.connectTime' || field === 'spec.gracefulRestart.restartTime'
  return code === 'invalidConnectTime' || code === 'invalidRestartTime' || code === 'selectorsWithAggregation'
}

test('the CEL rules of the CRDs reject exactly the objects that the equivalent offline rules reject', async (context) => {
  // A v1beta1 BGPPeer needs the conversion webhook, which another test covers.
  const cases = [...celCases(), ...fileCases()].filter(({ object }) => !isOldPeer(object))
  context.diagnostic(`${cases.length} objects`)
  const wrong: string[] = []
  let refused = 0
  await inParallel(cases, 8, async (one) => {
    const [theirs, ours] = [await askServer(one, false), celVerdict(one)]
    const verdict = 'refusal' in theirs ? theirs.refusal : 'accepted'
    if (verdict !== 'accepted') refused++
    const agreed = ours === 'otherwise' || (verdict === 'accepted') === (ours === 'accepted')
    if (!agreed) wrong.push(`${one.name} ${JSON.stringify(one.object['spec'])}: server: ${verdict}; offline: ${ours}`)
  })
  assert.deepEqual(wrong, [])
  assert.ok(refused > 30, `the server rejected only ${refused} objects`)
})

function isOldPeer({ kind, apiVersion }: Case['object']): boolean {
  return kind === 'BGPPeer' && apiVersion === 'metallb.io/v1beta1'
}

/**
 * Returns 'accepted', the CEL-related problems, or 'otherwise' for a structurally invalid object, which the other tests
 * compare.
 */
function celVerdict({ object }: Case): string {
  const found = [...inspect(object, { namespace: NAMESPACE })]
  const sound = found.flatMap(({ find }) => find?.object ?? [])
  if (found.some(({ problems }) => problems?.some(({ severity }) => severity === 'error'))) return 'otherwise'
  const ofGlobalServices = sound.flatMap((one) => {
    const parsed = one.kind === 'GlobalService' ? parseGlobalService(one) : null
    return parsed?.ok === false ? parsed.problems : []
  })
  const ofModel = draftModel(sound, { namespace: NAMESPACE }).problems.filter(isOfCel)
  const problems = [...ofModel, ...ofGlobalServices]
  return problems.map(({ code, field }) => `${code} ${field}`).join(', ') || 'accepted'
}
