// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseErrorResponse, wrapConnectionError } from './errors.ts'

const REQUEST = { method: 'GET', path: '/api/v1/services' } as const

test("parseErrorResponse names the request, the API server's message and the status", () => {
  const body = JSON.stringify({ kind: 'Status', message: 'Unauthorized' })

  const { message } = parseErrorResponse(REQUEST, { status: 401, headers: {}, body })

  assert.equal(message, 'GET /api/v1/services: Unauthorized (status 401)')
})

test('wrapConnectionError describes a certificate from an unknown CA', () => {
  const cause = Object.assign(new Error('unable to verify'), { code: 'UNABLE_TO_VERIFY_LEAF_SIGNATURE' })

  const { message } = wrapConnectionError(REQUEST, '192.0.2.1:6443', cause)

  assert.equal(
    message,
    'GET /api/v1/services: no response from 192.0.2.1:6443: certificate signed by unknown authority',
  )
})
