// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { issueCertificate } from './issue-certificate.ts'

/** A script that sends SIGUSR1 to its own process, and then records whether a debugger listens. */
const SIGNAL_PROBE = `
  process.kill(process.pid, 'SIGUSR1')
  setTimeout(() => {
    require('node:fs').writeFileSync(__dirname + '/result', require('node:inspector').url() ?? 'no debugger')
  }, 1000)`

test('the child process of issueCertificate neither opens a debugger nor ends on SIGUSR1', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-signal-'))
  context.after(() => rmSync(directory, { recursive: true }))
  const probe = join(directory, 'probe.cjs')
  writeFileSync(probe, SIGNAL_PROBE)
  process.env['NODE_OPTIONS'] = `--inspect-port=0 --require=${probe}`

  await issueCertificate({ commonName: 'a', dnsNames: ['a'] }, { notBeforeMs: 0, notAfterMs: 1000 })

  assert.equal(readFileSync(join(directory, 'result'), 'utf8'), 'no debugger')
})
