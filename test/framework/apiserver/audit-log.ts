// SPDX-License-Identifier: Apache-2.0
/** Configures and reads the API server's audit log, which records each request, its user and its result. */
import { writeFileSync } from 'node:fs'
import { readFileIfExists } from '../netns/read-file-if-exists.ts'

export type AuditEvent = Readonly<{
  stage: string
  /** RBAC verb: get, list, watch, create, update, patch, delete or deletecollection. */
  verb: string
  requestURI: string
  user: Readonly<{ username: string }>
  userAgent?: string
  objectRef?: Readonly<{
    resource?: string
    namespace?: string
    name?: string
    apiGroup?: string
    apiVersion?: string
    subresource?: string
    resourceVersion?: string
  }>
  responseStatus?: Readonly<{ code?: number; reason?: string; message?: string }>
  annotations?: Readonly<Record<string, string>>
  requestReceivedTimestamp: string
  stageTimestamp: string
}>

/**
 * Audit policy that logs the metadata of all requests. The RequestReceived stage is omitted because later stages
 * include its data.
 */
const POLICY = `apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: Metadata
`

/** Writes the policy file for `--audit-policy-file`. */
export function writeAuditPolicy(file: string): void {
  writeFileSync(file, POLICY)
}

/**
 * Reads the events from an audit log file, ignoring an incomplete last line. Self-reviews are left out by default,
 * because the daemons send them periodically, so they could appear in any interval in which a test counts requests.
 */
export function readAuditLog(file: string, { withSelfReviews = false } = {}): AuditEvent[] {
  const lines = (readFileIfExists(file) ?? '').split('\n').slice(0, -1)
  return lines.map((line): AuditEvent => JSON.parse(line)).filter((event) => withSelfReviews || !isSelfReview(event))
}

/** Returns whether the request is a daemon's periodic review of its own permissions: a POST that stores nothing. */
function isSelfReview({ objectRef }: AuditEvent): boolean {
  return objectRef?.resource === 'selfsubjectrulesreviews'
}

/** Returns whether authorization denied the request. Status 403 is no proof, because webhooks return it as well. */
export function isDeniedByRbac({ annotations }: AuditEvent): boolean {
  return annotations?.['authorization.k8s.io/decision'] === 'forbid'
}
