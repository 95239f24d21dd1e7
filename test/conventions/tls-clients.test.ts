// SPDX-License-Identifier: Apache-2.0
/** Checks that src/lib/tls-client.ts alone decides which servers the daemons and the CLI trust. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findViolations, isTest, isTypeScript } from '../framework/repo-files.ts'

const TRUST_MODULE = 'src/lib/tls-client.ts'
const TLS_IMPORT = /^import (?!type )[^']*'node:(?:tls|https|http2)'|import\('(?:ws|node:(?:tls|https|http2))'\)/m
const TRUST_OPTION = /\b(?:allowPartialTrustChain|checkServerIdentity|rejectUnauthorized(?!: false))\b/g

/** The files that use TLS without importing the trust module, each with the reason. */
const EXCEPTIONS: Readonly<Record<string, string>> = {
  'src/cli/cluster/proxy-tunnel.ts': 'It gets its options from connect.ts.',
  'src/features/revert/cli/pod-exec.ts': 'It gets its agent from connect.ts.',
  'src/health/probe.ts': 'A health check verifies no certificate.',
  'src/kube/client.ts': 'It gets its options from credentials.ts.',
  'src/kube/transport.ts': 'It gets its agent from its caller.',
  'src/kube/webhook-server.ts': 'It is a server.',
  'src/server/http-client.ts': 'It gets its options from its caller.',
  'src/server/http-server.ts': 'It is a server.',
  'src/server/serving-certificate.ts': "It checks a server's key pair.",
}

const isChecked = (path: string) =>
  path.startsWith('src/') && isTypeScript(path) && !isTest(path) && path !== TRUST_MODULE

function checkTlsImports(path: string, source: string): string[] {
  const isExplained = path in EXCEPTIONS || source.includes("/lib/tls-client.ts'")
  return TLS_IMPORT.test(source) && !isExplained ? [`uses TLS without ${TRUST_MODULE}`] : []
}

function checkTrustOptions(_path: string, source: string): string[] {
  return (source.match(TRUST_OPTION) ?? []).map((name) => `sets ${name}`)
}

test('each file that opens TLS connections takes its options from the trust module', () => {
  assert.deepEqual(findViolations(checkTlsImports, isChecked), [])
})

test('only the trust module sets the options that verify a server', () => {
  assert.deepEqual(findViolations(checkTrustOptions, isChecked), [])
})
