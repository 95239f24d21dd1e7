// SPDX-License-Identifier: Apache-2.0
/** Converts API server error responses and connection failures into KubeError. */

import type { IncomingHttpHeaders } from 'node:http'
import type { V1Status, V1StatusDetails } from '@kubernetes/client-node'
import { getErrorCode, getErrorMessage } from '../lib/errors.ts'
import { asRecord, tryParseJson } from '../lib/unstructured.ts'
import type { EntriesOf } from '../model/schema.ts'
import { KubeError, type KubeErrorCode, type KubeRequest } from './api.ts'

/** Maximum length of a response excerpt in an error message. */
const MAX_EXCERPT_CHARS = 300

const CODE_BY_HTTP_STATUS: Readonly<Record<number, KubeErrorCode>> = {
  401: 'unauthorized',
  403: 'forbidden',
  404: 'notFound',
  409: 'conflict',
  410: 'expired',
  429: 'throttled',
}

/**
 * Converts a non-2xx API response into a KubeError. `body` is a Kubernetes Status, or arbitrary text from an
 * intermediate proxy.
 */
export function parseErrorResponse(
  request: KubeRequest,
  { status, headers, body }: Readonly<{ status: number; headers: IncomingHttpHeaders; body: string }>,
): KubeError {
  const parsedBody: EntriesOf<V1Status> = asRecord(tryParseJson(body))
  const statusObject: EntriesOf<V1Status> = parsedBody.kind === 'Status' ? parsedBody : {}

  const statusMessage = typeof statusObject.message === 'string' ? toExcerpt(statusObject.message) : ''
  const message = statusMessage || toExcerpt(body) || 'no reason given'

  const { retryAfterSeconds }: EntriesOf<V1StatusDetails> = asRecord(statusObject.details)
  const delayInBodyMs = typeof retryAfterSeconds === 'number' ? retryAfterSeconds * 1000 : 0
  const retryAfterMs = parseRetryAfter(headers['retry-after']) ?? delayInBodyMs

  const code = classifyStatus(status, statusObject.reason)
  const kind = { code, status, retryAfterMs: retryAfterMs > 0 ? retryAfterMs : null }
  return new KubeError(kind, `${message} (status ${status})`, request)
}

/** Returns the error code for an HTTP status code and the `reason` of the Status object in the response. */
function classifyStatus(httpStatus: number, reason: unknown): KubeErrorCode {
  if (reason === 'AlreadyExists') return 'alreadyExists'
  return CODE_BY_HTTP_STATUS[httpStatus] ?? (httpStatus >= 500 ? 'unavailable' : 'invalid')
}

/** Converts the Status object of a watch event of type ERROR into a KubeError. */
export function parseWatchErrorEvent(request: KubeRequest, status: unknown): KubeError {
  const { code }: EntriesOf<V1Status> = asRecord(status)
  const httpStatus = typeof code === 'number' && code >= 400 ? code : 500
  return parseErrorResponse(request, { status: httpStatus, headers: {}, body: JSON.stringify(status) ?? '' })
}

const MESSAGE_BY_ERRNO: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  EPIPE: 'connection reset',
  ETIMEDOUT: 'connection timed out',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'network is unreachable',
  ENOTFOUND: 'no such host',
  EAI_AGAIN: 'temporary failure in name resolution',
  EPROTO: 'the server does not support TLS',
  ERR_SSL_WRONG_VERSION_NUMBER: 'the server does not support TLS',
  DEPTH_ZERO_SELF_SIGNED_CERT: 'the server certificate is self-signed and not trusted',
  SELF_SIGNED_CERT_IN_CHAIN: 'certificate signed by unknown authority',
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: 'certificate signed by unknown authority',
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: 'certificate signed by unknown authority',
  CERT_HAS_EXPIRED: 'the server certificate has expired',
  ERR_TLS_CERT_ALTNAME_INVALID: 'the server certificate is not valid for this host name',
}
const CERTIFICATE_ERROR_PATTERN = /CERT|SIGNATURE/

/**
 * Wraps a failed or lost connection to the API server in a KubeError with code `unavailable`. `server` is "host:port".
 */
export function wrapConnectionError(request: KubeRequest, server: string, thrown: unknown): KubeError {
  if (thrown instanceof KubeError) return thrown

  const reason = MESSAGE_BY_ERRNO[getErrorCode(thrown)] ?? getErrorMessage(thrown)
  const kind = { code: 'unavailable', status: 0, retryAfterMs: null } as const
  return new KubeError(kind, `no response from ${server}: ${reason}`, request, thrown)
}

/**
 * Reports whether an error is a TLS certificate verification failure, in which case reloading the credentials may help.
 */
export function isCertificateError(thrown: unknown): boolean {
  return CERTIFICATE_ERROR_PATTERN.test(getErrorCode(thrown))
}

/**
 * Parses a Retry-After header, given in seconds or as an HTTP date (RFC 9110 §10.2.3). Returns the delay in
 * milliseconds, or null if the header is missing or invalid.
 */
export function parseRetryAfter(text: string | undefined, nowMs: number = Date.now()): number | null {
  if (text === undefined || text === '') return null
  if (/^\d{1,9}$/.test(text)) return Number(text) * 1000

  // Date.parse accepts almost anything: it parses "-1" as a date in 2001.
  const atMs = text.endsWith(' GMT') ? Date.parse(text) : Number.NaN
  return Number.isNaN(atMs) ? null : Math.max(0, atMs - nowMs)
}

/** Turns response text into one short line. Each run of spaces and control characters becomes a single space. */
function toExcerpt(text: string): string {
  // oxlint-disable-next-line no-control-regex
  const line = text.replace(/[\u0000-\u0020\u007f-\u009f]+/g, ' ').trim()
  return line.length > MAX_EXCERPT_CHARS ? `${line.slice(0, MAX_EXCERPT_CHARS)}…` : line
}
