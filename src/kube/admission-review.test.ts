// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildAdmissionResponse,
  buildConversionResponse,
  parseAdmissionReview,
  parseConversionReview,
} from './admission-review.ts'

const OBJECT = { apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', metadata: { name: 'lan' } }
const buildAdmissionBody = (request: unknown, envelope: object = {}) =>
  JSON.stringify({ apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', request, ...envelope })
const buildConversionBody = (request: unknown, envelope: object = {}) =>
  JSON.stringify({ apiVersion: 'apiextensions.k8s.io/v1', kind: 'ConversionReview', request, ...envelope })

const INVALID_ADMISSION_CASES: readonly Readonly<{ name: string; body: string; message: string }>[] = [
  { name: 'nothing', body: '', message: 'the body is not JSON' },
  {
    name: 'cut',
    body: buildAdmissionBody({ uid: 'u', operation: 'CREATE' }).slice(0, -1),
    message: 'the body is not JSON',
  },
  { name: 'null', body: 'null', message: 'expected kind AdmissionReview with apiVersion admission.k8s.io/v1' },
  { name: 'a JSON array', body: '[]', message: 'expected kind AdmissionReview with apiVersion admission.k8s.io/v1' },
  {
    name: 'a ConversionReview',
    body: buildConversionBody({}),
    message: 'expected kind AdmissionReview with apiVersion admission.k8s.io/v1',
  },
  {
    name: 'v1beta1',
    body: buildAdmissionBody({}, { apiVersion: 'admission.k8s.io/v1beta1' }),
    message: 'expected kind AdmissionReview with apiVersion admission.k8s.io/v1',
  },
  { name: 'a missing request', body: buildAdmissionBody(undefined), message: 'the review has no request' },
  { name: 'a request that is an array', body: buildAdmissionBody([]), message: 'the review has no request' },
  { name: 'a missing uid', body: buildAdmissionBody({ operation: 'CREATE' }), message: 'request.uid must be a string' },
  {
    name: 'an unknown operation',
    body: buildAdmissionBody({ uid: 'u', operation: 'create' }),
    message: 'request.operation must be one of CREATE, UPDATE, DELETE or CONNECT',
  },
  {
    name: 'a CREATE without an object',
    body: buildAdmissionBody({ uid: 'u', operation: 'CREATE', object: null }),
    message: 'request.object is missing',
  },
  {
    name: 'an object that is a string',
    body: buildAdmissionBody({ uid: 'u', operation: 'CREATE', object: 'x' }),
    message: 'request.object is not a Kubernetes object',
  },
  {
    name: 'an object without metadata',
    body: buildAdmissionBody({ uid: 'u', operation: 'CREATE', object: { ...OBJECT, metadata: null } }),
    message: 'request.object is not a Kubernetes object',
  },
  {
    name: 'an object whose kind is not a string',
    body: buildAdmissionBody({ uid: 'u', operation: 'CREATE', object: { ...OBJECT, kind: 1 } }),
    message: 'request.object is not a Kubernetes object',
  },
  {
    name: 'an annotation with a numeric value',
    body: buildAdmissionBody({
      uid: 'u',
      operation: 'CREATE',
      object: { ...OBJECT, metadata: { annotations: { a: 1 } } },
    }),
    message: 'request.object is not a Kubernetes object',
  },
  {
    name: 'an oldObject that is an array',
    body: buildAdmissionBody({ uid: 'u', operation: 'DELETE', oldObject: [] }),
    message: 'request.oldObject is not a Kubernetes object',
  },
  { name: '201 levels of nesting', body: '['.repeat(201), message: 'the body is nested deeper than 200 levels' },
  {
    name: '3 million levels of nesting',
    body: '['.repeat(3_000_000),
    message: 'the body is nested deeper than 200 levels',
  },
  {
    name: 'a name longer than 253 characters',
    body: buildAdmissionBody({
      uid: 'u',
      operation: 'DELETE',
      oldObject: { ...OBJECT, metadata: { name: 'x'.repeat(254) } },
    }),
    message: 'request.oldObject is not a Kubernetes object',
  },
  {
    name: 'more than 25,000 values',
    body: buildAdmissionBody({ uid: 'u', operation: 'DELETE', oldObject: Array<number>(25_000).fill(0) }),
    message: 'the review has more than 25000 values: use several smaller objects',
  },
]
for (const { name, body, message } of INVALID_ADMISSION_CASES) {
  test(`parseAdmissionReview rejects an invalid body: ${name}`, () =>
    assert.deepEqual(parseAdmissionReview(body), { ok: false, message }))
}

test('parseAdmissionReview does not count brackets and commas inside strings, even after escapes', () => {
  const parsed = parseAdmissionReview(
    buildAdmissionBody({ uid: `\\"${'['.repeat(500)}${','.repeat(30_000)}\\\\`, operation: 'DELETE' }),
  )
  assert.equal(parsed.ok, true)
})

test('parseAdmissionReview rejects an unterminated string of 3 MB', () => {
  assert.equal(parseAdmissionReview(`"${'\\"'.repeat(1_500_000)}`).ok, false)
})

test('parseAdmissionReview returns the operation and the new and old objects, with normalized metadata', () => {
  const body = buildAdmissionBody({
    uid: 'u',
    operation: 'UPDATE',
    namespace: 'metallb-system',
    object: { ...OBJECT, metadata: { name: 'lan', labels: { a: 'b', c: 1 }, generation: 2 }, spec: { addresses: [] } },
    oldObject: OBJECT,
  })
  const meta = { name: 'lan', namespace: 'metallb-system', annotations: {} }
  assert.deepEqual(parseAdmissionReview(body), {
    ok: true,
    request: {
      uid: 'u',
      operation: 'UPDATE',
      object: { ...OBJECT, metadata: { ...meta, labels: { a: 'b' }, generation: 2 }, spec: { addresses: [] } },
      oldObject: { ...OBJECT, metadata: { ...meta, labels: {} } },
    },
  })
})

const INVALID_CONVERSION_CASES: readonly Readonly<{ name: string; body: string; message: string }>[] = [
  {
    name: 'an AdmissionReview',
    body: buildAdmissionBody({}),
    message: 'expected kind ConversionReview with apiVersion apiextensions.k8s.io/v1 or apiextensions.k8s.io/v1beta1',
  },
  {
    name: 'a missing desiredAPIVersion',
    body: buildConversionBody({ uid: 'u', objects: [] }),
    message: 'request.desiredAPIVersion must be a string',
  },
  {
    name: 'a missing objects list',
    body: buildConversionBody({ uid: 'u', desiredAPIVersion: 'v' }),
    message: 'request.objects must be a list of at most 5000 objects',
  },
  {
    name: 'more than 5000 objects',
    body: buildConversionBody({
      uid: 'u',
      desiredAPIVersion: 'v',
      objects: Array.from({ length: 5001 }, () => OBJECT),
    }),
    message: 'request.objects must be a list of at most 5000 objects',
  },
  {
    name: 'an element that is not an object',
    body: buildConversionBody({ uid: 'u', desiredAPIVersion: 'v', objects: [OBJECT, 7] }),
    message: 'request.objects must contain only Kubernetes objects',
  },
]
for (const { name, body, message } of INVALID_CONVERSION_CASES) {
  test(`the conversion webhook's ConversionReview parser rejects ${name}`, () =>
    assert.deepEqual(parseConversionReview(body), { ok: false, message }))
}

test('parseConversionReview returns the objects of a ConversionReview unchanged', () => {
  const request = { uid: 'u', desiredAPIVersion: 'metallb.io/v1beta2', objects: [OBJECT] }
  assert.deepEqual(parseConversionReview(buildConversionBody(request)), {
    ok: true,
    request: {
      uid: 'u',
      apiVersion: 'apiextensions.k8s.io/v1',
      desiredApiVersion: 'metallb.io/v1beta2',
      objects: [OBJECT],
    },
  })
})

test('admission and conversion responses have the format that the API server expects', () => {
  const denial = { message: 'no', causes: [] }
  assert.deepEqual(buildAdmissionResponse('u', { denial: null, warnings: [] }), {
    apiVersion: 'admission.k8s.io/v1',
    kind: 'AdmissionReview',
    response: { uid: 'u', allowed: true },
  })

  assert.deepEqual(buildAdmissionResponse('u', { denial, warnings: ['hm'] }), {
    apiVersion: 'admission.k8s.io/v1',
    kind: 'AdmissionReview',
    response: {
      uid: 'u',
      allowed: false,
      status: { status: 'Failure', message: 'no', reason: 'Forbidden', code: 403, details: { causes: [] } },
      warnings: ['hm'],
    },
  })

  const request = { uid: 'u', apiVersion: 'apiextensions.k8s.io/v1beta1', desiredApiVersion: 'v', objects: [] }
  const failed = { uid: 'u', convertedObjects: [], result: { status: 'Failure', message: 'no' } }
  assert.deepEqual(buildConversionResponse(request, { ok: false, message: 'no' }), {
    apiVersion: 'apiextensions.k8s.io/v1beta1',
    kind: 'ConversionReview',
    response: failed,
  })
})
