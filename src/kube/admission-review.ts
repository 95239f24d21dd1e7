// SPDX-License-Identifier: Apache-2.0
/**
 * Parses the two review requests that the API server sends to a webhook, and builds their responses:
 *
 *   {"apiVersion": "admission.k8s.io/v1",     "kind": "AdmissionReview",  "request": {uid, operation, object, …}}
 *   {"apiVersion": "apiextensions.k8s.io/v1", "kind": "ConversionReview", "request": {uid, desiredAPIVersion, objects}}
 *
 * A ConversionReview may also arrive as v1beta1, which has the same fields, because MetalLB's CRD requests that
 * version.
 *
 * The webhook port is unauthenticated, so the input is untrusted. An invalid request yields an error message.
 */
import { getUnvalidatedRef, type KubeObject } from '../lib/kube-object.ts'
import { isRecord, toStringMap, tryParseJson, type UnstructuredObject } from '../lib/unstructured.ts'

const MAX_CONVERTED_OBJECTS = 5000

type ReviewSpec = Readonly<{
  kind: string
  apiVersions: readonly string[]
  /**
   * Maximum number of JSON fields and array elements in the review. Each value takes time to parse, and takes more
   * memory after parsing than as text.
   */
  maxValues: number
}>
/**
 * Accepted versions and size limit of an AdmissionReview. The limit fits the old and new object of a pool with 10,000
 * ranges.
 */
const ADMISSION: ReviewSpec = { kind: 'AdmissionReview', apiVersions: ['admission.k8s.io/v1'], maxValues: 25_000 }
/**
 * Accepted versions and size limit of a ConversionReview. The limit fits 2,000 BGPPeers, because the API server
 * converts a whole list in one request.
 */
const CONVERSION: ReviewSpec = {
  kind: 'ConversionReview',
  apiVersions: ['apiextensions.k8s.io/v1', 'apiextensions.k8s.io/v1beta1'],
  maxValues: 150_000,
}
const OPERATIONS = ['CREATE', 'UPDATE', 'DELETE', 'CONNECT'] as const

/**
 * Maximum JSON nesting depth of a review. Real objects have fewer than 30 levels; much deeper ones would overflow the
 * stack in recursive code.
 */
const MAX_DEPTH = 200
/**
 * Maximum length of an object name or namespace. The API server enforces this limit too. The webhook checks it again
 * because names are copied into messages and logs.
 */
const MAX_NAME_LENGTH = 253

export type AdmissionRequest = Readonly<{
  uid: string
  operation: (typeof OPERATIONS)[number]
  /** The new object; null for DELETE. */
  object: KubeObject | null
  /** The stored object; null for CREATE. */
  oldObject: KubeObject | null
}>

/**
 * Reason for denying an admission request, returned to the client as a Status: a human-readable message and
 * machine-readable causes.
 */
export type AdmissionDenial = Readonly<{
  message: string
  causes: readonly Readonly<{ reason: string; field: string; message: string }>[]
}>

export type AdmissionDecision = Readonly<{
  /** The reason for denying the request, or null if it is allowed. */
  denial: AdmissionDenial | null
  /** Admission warnings shown to the API client. The API server truncates warnings longer than 256 characters. */
  warnings: readonly string[]
}>

type UnconvertedObject = Readonly<{
  apiVersion: string
  metadata: Readonly<{ annotations?: Readonly<Record<string, string>> }>
  [section: string]: unknown
}>
export type ConversionRequest = Readonly<{
  uid: string
  /** The apiVersion of the ConversionReview, which the response must echo. */
  apiVersion: string
  desiredApiVersion: string
  objects: readonly UnconvertedObject[]
}>
export type ConversionResult =
  Readonly<{ ok: true; objects: readonly unknown[] }> | Readonly<{ ok: false; message: string }>

/** Result of parsing a webhook review: the request, or a message that explains why it is invalid. */
type ReviewParseResult<T> = Readonly<{ ok: true; request: T }> | Readonly<{ ok: false; message: string }>

/**
 * Parses the JSON body of an admission.k8s.io/v1 AdmissionReview. Returns the request, or an error message if it is
 * invalid.
 */
export function parseAdmissionReview(body: string): ReviewParseResult<AdmissionRequest> {
  const parsed = parseReview(body, ADMISSION)
  if (!parsed.ok) return parsed

  const { uid, object: rawObject = null, oldObject: rawOldObject = null, namespace } = parsed.request
  const operation = OPERATIONS.find((known) => known === parsed.request['operation'])
  if (operation === undefined) return parseFailure('request.operation must be one of CREATE, UPDATE, DELETE or CONNECT')

  const defaultNamespace = typeof namespace === 'string' ? namespace : ''
  const parsedObject = parseObject(rawObject, defaultNamespace)
  const parsedOldObject = parseObject(rawOldObject, defaultNamespace)
  if (!parsedObject.ok) return parseFailure('request.object is not a Kubernetes object')
  if (!parsedOldObject.ok) return parseFailure('request.oldObject is not a Kubernetes object')

  const object = parsedObject.object
  const oldObject = parsedOldObject.object

  const requiresObject = operation !== 'DELETE' && operation !== 'CONNECT'
  if (requiresObject && object === null) return parseFailure('request.object is missing')
  return { ok: true, request: { uid, operation, object, oldObject } }
}

/**
 * Parses the JSON body of a ConversionReview (v1 or v1beta1). Returns the request, or an error message if it is
 * invalid.
 */
export function parseConversionReview(body: string): ReviewParseResult<ConversionRequest> {
  const parsed = parseReview(body, CONVERSION)
  if (!parsed.ok) return parsed

  const { uid, desiredAPIVersion, objects } = parsed.request
  if (typeof desiredAPIVersion !== 'string') return parseFailure('request.desiredAPIVersion must be a string')
  if (!Array.isArray(objects) || objects.length > MAX_CONVERTED_OBJECTS) {
    return parseFailure(`request.objects must be a list of at most ${MAX_CONVERTED_OBJECTS} objects`)
  }

  const validObjects = objects.filter(isUnconvertedObject)
  if (validObjects.length < objects.length) return parseFailure('request.objects must contain only Kubernetes objects')

  const { apiVersion } = parsed
  return { ok: true, request: { uid, apiVersion, desiredApiVersion: desiredAPIVersion, objects: validObjects } }
}

/** Builds the AdmissionReview response for the request `uid`. A denial becomes a Status with code 403. */
export function buildAdmissionResponse(uid: string, { denial, warnings }: AdmissionDecision): unknown {
  const warningFields = warnings.length > 0 ? { warnings } : {}
  const envelope = { apiVersion: 'admission.k8s.io/v1', kind: ADMISSION.kind }
  if (denial === null) return { ...envelope, response: { uid, allowed: true, ...warningFields } }

  const { message, causes } = denial
  const status = { status: 'Failure', message, reason: 'Forbidden', code: 403, details: { causes } }
  return { ...envelope, response: { uid, allowed: false, status, ...warningFields } }
}

/** Builds the ConversionReview response, which carries either the converted objects or the failure message. */
export function buildConversionResponse({ uid, apiVersion }: ConversionRequest, conversion: ConversionResult): unknown {
  const response = conversion.ok
    ? { uid, convertedObjects: conversion.objects, result: { status: 'Success' } }
    : { uid, convertedObjects: [], result: { status: 'Failure', message: conversion.message } }
  return { apiVersion, kind: CONVERSION.kind, response }
}

type ParsedReview = Readonly<{ ok: true; apiVersion: string; request: UnstructuredObject & { uid: string } }>

function parseReview(
  body: string,
  { kind, apiVersions, maxValues }: ReviewSpec,
): ParsedReview | Readonly<{ ok: false; message: string }> {
  const limitError = checkJsonLimits(body, maxValues)
  if (limitError !== null) return parseFailure(limitError)

  const review = tryParseJson(body)
  if (review === undefined) return parseFailure('the body is not JSON')

  const fields = isRecord(review) ? review : {}
  const apiVersion = apiVersions.find((known) => known === fields['apiVersion'])
  if (fields['kind'] !== kind || apiVersion === undefined) {
    return parseFailure(`expected kind ${kind} with apiVersion ${apiVersions.join(' or ')}`)
  }

  const { request } = fields
  if (!isRecord(request)) return parseFailure('the review has no request')
  const { uid } = request
  if (typeof uid !== 'string') return parseFailure('request.uid must be a string')

  return { ok: true, apiVersion, request: { ...request, uid } }
}

/**
 * Checks the nesting depth and value count of a JSON body by counting brackets and commas outside strings. Returns an
 * error message or null. It runs before JSON.parse, which has no limits and would block the event loop.
 */
function checkJsonLimits(body: string, maxValues: number): string | null {
  let depth = 0
  let values = 1
  let inString = false

  for (let at = 0; at < body.length; at++) {
    const character = body[at]
    if (character === '"') {
      inString = !inString
    } else if (inString) {
      // Skip the character after a backslash, because an escaped quote does not end the string.
      if (character === '\\') at++
    } else if (character === '[' || character === '{') {
      depth++
    } else if (character === ']' || character === '}') {
      depth--
    } else if (character === ',') {
      values++
    }

    if (depth > MAX_DEPTH) return `the body is nested deeper than ${MAX_DEPTH} levels`
    if (values > maxValues) return `the review has more than ${maxValues} values: use several smaller objects`
  }

  return null
}

type ObjectParseResult = Readonly<{ ok: true; object: KubeObject | null }> | Readonly<{ ok: false }>

/**
 * Parses `object` or `oldObject` of an admission request. A null value is valid, because a CREATE has no old object and
 * a DELETE has no new one. The name is '' if it has not been generated yet (generateName).
 */
function parseObject(value: unknown, defaultNamespace: string): ObjectParseResult {
  if (value === null) return { ok: true, object: null }
  if (!isUnconvertedObject(value) || typeof value['kind'] !== 'string') return { ok: false }

  const rawMetadata: UnstructuredObject = value.metadata
  const ref = getUnvalidatedRef(value)
  const names = { name: ref.name, namespace: ref.namespace || defaultNamespace }
  if (Math.max(names.name.length, names.namespace.length) > MAX_NAME_LENGTH) return { ok: false }

  const metadata = {
    ...rawMetadata,
    ...names,
    labels: toStringMap(rawMetadata['labels']),
    annotations: toStringMap(rawMetadata['annotations']),
  }
  return { ok: true, object: { ...value, kind: value['kind'], metadata } }
}

function isUnconvertedObject(value: unknown): value is UnconvertedObject {
  if (!isRecord(value) || typeof value['apiVersion'] !== 'string' || !isRecord(value['metadata'])) return false

  const { annotations } = value['metadata']
  return (
    annotations === undefined ||
    (isRecord(annotations) && Object.values(annotations).every((text) => typeof text === 'string'))
  )
}

function parseFailure(message: string): Readonly<{ ok: false; message: string }> {
  return { ok: false, message }
}
