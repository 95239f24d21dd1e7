// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that `validateAgainstCrdSchema` offline agrees with the API server: on whether an object is valid and, if so, on the
 * object after defaulting and pruning.
 *
 * The server has two sets of CRDs. For structural validation it gets the schemas under another group, without CEL rules
 * (which the model implements offline) and without the status subresource (so that status is validated too). For the
 * comparison of the CEL rules it gets the unmodified CRDs.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { parseGlobalService } from '../../../../src/features/fleet/policy/parse-global-service.ts'
import type { Problem } from '../../../../src/lib/config-problem.ts'
import type { KubeObject } from '../../../../src/lib/kube-object.ts'
import { extractObjects } from '../../../../src/manifests/extract-objects.ts'
import { validateAgainstCrdSchema } from '../../../../src/manifests/validate-against-crd.ts'
import { loadConfig } from '../../../../src/model/config/load-config.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import {
  applyCrds,
  applyManifests,
  CRD_DIRECTORY,
  forEachConcurrently,
  readManifests,
} from '../../../framework/apiserver/apply-manifests.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { buildNamespace } from '../../../framework/apiserver/object-builders.ts'
import { collectFileCases, generateCelCases, generateFieldCases, type SchemaCase } from './schema-corpus.ts'

const STRUCTURAL_GROUP = 'shape.metallb.io'
const NAMESPACE = 'metallb-system'
let server: ApiServer

before(async () => {
  server = await startApiServer({ audit: false })
  await applyManifests(server.client, [buildNamespace(), ...readManifests(CRD_DIRECTORY).flatMap(buildStructuralCrds)])
  await applyCrds(server.client)
})
after(async () => await server.stop())

/**
 * Returns one single-version CRD for each version of this CRD, in a group such as `v1beta1.shape.metallb.io`, so that
 * no conversion is needed.
 */
function buildStructuralCrds(crd: Manifest): Manifest[] {
  const text = JSON.stringify(crd['spec'], (key, value: unknown) => (OMITTED_CRD_KEYS.has(key) ? undefined : value))
  const spec: { names: { plural: string }; versions: { name: string }[] } = JSON.parse(text)
  return spec.versions.map((version) => {
    const group = `${version.name}.${STRUCTURAL_GROUP}`
    const alone = { ...spec, group, versions: [{ ...version, served: true, storage: true }] }
    return { ...crd, metadata: { name: `${spec.names.plural}.${group}` }, spec: alone }
  })
}

const OMITTED_CRD_KEYS = new Set(['x-kubernetes-validations', 'subresources', 'conversion'])

type ValidationResult = Readonly<{ object: unknown } | { error: string }>

async function validateOnServer({ object }: SchemaCase, asShape: boolean): Promise<ValidationResult> {
  const [originalGroup, version = ''] = String(object['apiVersion']).split('/')
  const group = asShape ? `${version}.${STRUCTURAL_GROUP}` : originalGroup
  const plural = `${String(object['kind']).toLowerCase()}s`.replace(/(ity|us)s$/, (_, end) => PLURALS[end] ?? '')
  const path = `/apis/${group}/${version}/namespaces/${getExpectedNamespace(object)}/${plural}`
  const body = { ...object, apiVersion: `${group}/${version}` }
  const response = await server.client.send('POST', `${path}?dryRun=All`, { body })
  if (response.status === 201) return { object: pickSpecAndStatus(response.body) }
  assert.ok(response.status >= 400 && response.status < 500, `${response.status} ${JSON.stringify(response.body)}`)
  return { error: JSON.stringify(getNestedField(response.body, 'message') ?? response.status) }
}

/**
 * Returns the namespace in which an object takes effect: that of its Service for a GlobalService, otherwise
 * metallb-system.
 */
function getExpectedNamespace(object: SchemaCase['object']): string {
  return object['kind'] === 'GlobalService' ? String(getNestedField(object, 'metadata', 'namespace')) : NAMESPACE
}

const PLURALS: Readonly<Record<string, string>> = { ity: 'ities', us: 'uses' }

/** Validates an object offline, including its status, because what the components write must be valid too. */
function validateOffline({ object }: SchemaCase): ValidationResult {
  const objectNamespace = getNestedField(object, 'metadata', 'namespace') ?? NAMESPACE
  if (objectNamespace !== getExpectedNamespace(object)) {
    return { error: `it is in namespace ${JSON.stringify(objectNamespace)}` }
  }
  const written: KubeObject = JSON.parse(JSON.stringify(object))
  const structure = validateAgainstCrdSchema(written)
  const errors = structure.problems.filter(({ severity }) => severity === 'error')
  const error = errors.map(({ field, message }) => `${field}: ${message}`).join('; ')
  return structure.ok ? { object: pickSpecAndStatus(structure.object) } : { error }
}

const pickSpecAndStatus = (object: unknown) => ({
  spec: getNestedField(object, 'spec'),
  status: getNestedField(object, 'status'),
})

/** Describes how the server's result differs from the offline result. Returns undefined if they agree. */
async function describeDifference(one: SchemaCase): Promise<string | undefined> {
  const [serverResult, offlineResult] = [await validateOnServer(one, true), validateOffline(one)]
  if ('error' in serverResult && 'error' in offlineResult) return undefined
  if ('error' in serverResult) return `${one.name}: only the server refuses it: ${serverResult.error}`
  if ('error' in offlineResult) return `${one.name}: only we refuse it: ${offlineResult.error}`
  const [left, right] = [toCanonicalJson(serverResult.object), toCanonicalJson(offlineResult.object)]
  return left === right ? undefined : `${one.name}: the server makes ${left} of it, we make ${right}`
}

function toCanonicalJson(value: unknown): string {
  return JSON.stringify(value, (_, part: unknown) =>
    typeof part === 'object' && part !== null && !Array.isArray(part)
      ? Object.fromEntries(Object.entries(part).toSorted(([a], [b]) => (a < b ? -1 : 1)))
      : part,
  )
}

/** Returns the differences that match no expected pattern, and the expected patterns that match no difference. */
async function findUnexpectedDifferences(cases: readonly SchemaCase[], expected: readonly RegExp[]): Promise<string[]> {
  const found: string[] = []
  await forEachConcurrently(cases, 8, async (one) => {
    const description = await describeDifference(one)
    if (description !== undefined) found.push(description)
  })
  const unusedPatterns = expected.filter((pattern) => !found.some((description) => pattern.test(description)))
  const unlisted = found.filter((description) => !expected.some((pattern) => pattern.test(description)))
  return [...unlisted, ...unusedPatterns.map((pattern) => `no difference matches ${pattern}`)]
}

/** Up to Kubernetes 1.35, the server stores integers that MetalLB, which reads 32 bits, then fails to parse. */
const LARGE_INTEGER_DIFFERENCE =
  /^BGPAdvertisement v1beta1 spec\.aggregationLength(?:V6)?: -?\d{10,}: only we refuse it/
const INTENDED_DIFFERENCES: readonly RegExp[] = [
  // The server accepts a list as a timestamp. Only components write this status.
  /^ConfigurationState v1beta1 status\.conditions\.0\.lastTransitionTime: \[.*\]: only we refuse it/,
  /^ConfigurationState v1beta1 status\.dataPath\.(?:updateTime|nodes\.0\.oldestProbeTime|results\.0\.probeTime): \[.*\]: only we refuse it/,
  /^GlobalService v1alpha1 status\.lastHeartbeatTime: \[.*\]: only we refuse it/,
  /^ServiceL2Status v1beta1 status\.lastMove\.time: \[.*\]: only we refuse it/,
  // Duplicate condition types are not detected offline, because this status is never read from a file.
  /^ConfigurationState v1beta1 status\.conditions: .* only the server refuses it: .* Duplicate value/,
]

test('the offline schema validator agrees with the API server on valid and invalid values of every field of every kind', async (context) => {
  const cases = generateFieldCases()
  context.diagnostic(`${cases.length} objects`)
  const minor = Number(getNestedField(await server.client.get('/version'), 'minor'))
  assert.deepEqual(
    await findUnexpectedDifferences(
      cases,
      minor < 36 ? [LARGE_INTEGER_DIFFERENCE, ...INTENDED_DIFFERENCES] : INTENDED_DIFFERENCES,
    ),
    [],
  )
})

test("the offline schema validator agrees with the API server on the objects in the project's files", async (context) => {
  const cases = collectFileCases()
  context.diagnostic(`${cases.length} objects`)
  assert.deepEqual(await findUnexpectedDifferences(cases, []), [])
})

/** Reports whether a problem that the model finds is also detected by the CEL rules of the CRDs. */
function isCoveredByCel({ code, field }: Problem): boolean {
  if (code === 'invalidDuration') return field === 'spec.connectTime' || field === 'spec.gracefulRestart.restartTime'
  return code === 'invalidConnectTime' || code === 'invalidRestartTime' || code === 'selectorsWithAggregation'
}

test('the CEL rules of the CRDs reject exactly the objects that the equivalent offline rules reject', async (context) => {
  // A v1beta1 BGPPeer needs the conversion webhook, which another test covers.
  const cases = [...generateCelCases(), ...collectFileCases()].filter(({ object }) => !isV1beta1Peer(object))
  context.diagnostic(`${cases.length} objects`)
  const mismatches: string[] = []
  let rejectedCount = 0
  await forEachConcurrently(cases, 8, async (one) => {
    const [serverResult, offlineResult] = [await validateOnServer(one, false), evaluateCelOffline(one)]
    const serverOutcome = 'error' in serverResult ? serverResult.error : 'accepted'
    if (serverOutcome !== 'accepted') rejectedCount++
    const agreed = offlineResult === 'otherwise' || (serverOutcome === 'accepted') === (offlineResult === 'accepted')
    if (!agreed) {
      mismatches.push(
        `${one.name} ${JSON.stringify(one.object['spec'])}: server: ${serverOutcome}; offline: ${offlineResult}`,
      )
    }
  })
  assert.deepEqual(mismatches, [])
  assert.ok(rejectedCount > 30, `the server rejected only ${rejectedCount} objects`)
})

function isV1beta1Peer({ kind, apiVersion }: SchemaCase['object']): boolean {
  return kind === 'BGPPeer' && apiVersion === 'metallb.io/v1beta1'
}

/**
 * Returns 'accepted', the CEL-related problems, or 'otherwise' for a structurally invalid object, which the other tests
 * compare.
 */
function evaluateCelOffline({ object }: SchemaCase): string {
  const found = [...extractObjects(object, { namespace: NAMESPACE })]
  const validObjects = found.flatMap(({ extracted }) => extracted?.object ?? [])
  if (found.some(({ problems }) => problems?.some(({ severity }) => severity === 'error'))) return 'otherwise'
  const globalServiceProblems = validObjects.flatMap((one) => {
    const parsed = one.kind === 'GlobalService' ? parseGlobalService(one) : null
    return parsed?.ok === false ? parsed.problems : []
  })
  const modelProblems = loadConfig(validObjects, { namespace: NAMESPACE }).problems.filter(isCoveredByCel)
  const problems = [...modelProblems, ...globalServiceProblems]
  return problems.map(({ code, field }) => `${code} ${field}`).join(', ') || 'accepted'
}
