// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { adoptFindingCode, type Finding, type ObjectLabel } from '../findings/finding.ts'
import { mergeFindings } from './merge-findings.ts'

const build = (code: string, object: ObjectLabel, fields: Partial<Finding> = {}): Finding => ({
  code: adoptFindingCode(code),
  severity: 'warning',
  message: 'm',
  fix: '',
  concerns: [object],
  ...fields,
})
const BY_N1: Partial<Finding> = { causedBy: [{ code: adoptFindingCode('cause'), objects: ['Node n1'] }] }
const ACKNOWLEDGED = { acknowledgedBy: 'Node n1' }

const CASES: readonly Readonly<{ name: string; findings: readonly Finding[]; expected: readonly string[] }>[] = [
  {
    name: 'keeps different messages apart',
    findings: [build('a', 'Node n1'), build('a', 'Node n2', { message: 'x' })],
    expected: ['warning a [Node n1] m', 'warning a [Node n2] x'],
  },
  {
    name: 'uses the shared message of different messages',
    findings: ['a/a', 'a/b'].map((key) => build('a', `Service ${key}`, { message: key, sharedMessage: 's' })),
    expected: ['warning a [Service a/a,Service a/b] s'],
  },
  {
    name: 'shows the most frequent message of one merge key',
    findings: ['x', 'y', 'y'].map((message, at) => build('a', `Node n${at}`, { message, mergeKey: '' })),
    expected: ['warning a [Node n0,Node n1,Node n2] y. This applies to n1 and n2. 1 more report is similar.'],
  },
  {
    name: 'shows each reason why sessions are down',
    findings: ['x', 'y'].map((message, at) => build('noSession', `Node n${at}`, { message, mergeKey: '' })),
    expected: ['warning noSession [Node n0,Node n1] x. This applies to n0. y. This applies to n1.'],
  },
  {
    name: 'lists a symptom under its cause, which takes its severity',
    findings: [build('symptom', 'Service a/a', { ...BY_N1, severity: 'error' }), build('cause', 'Node n1')],
    expected: ['error cause [Node n1,Service a/a] m'],
  },
  {
    name: 'keeps an error whose cause is acknowledged',
    findings: [
      build('symptom', 'Service a/a', { ...BY_N1, severity: 'error' }),
      build('cause', 'Node n1', ACKNOWLEDGED),
    ],
    expected: ['error symptom [Service a/a] m', 'acknowledged cause [Node n1] m'],
  },
  {
    name: 'keeps a symptom whose cause concerns another object, whatever its message names',
    findings: [build('symptom', 'Service a/a', { ...BY_N1, message: 'n2' }), build('cause', 'Node n2')],
    expected: ['warning symptom [Service a/a] n2', 'warning cause [Node n2] m'],
  },
  {
    name: 'keeps two findings that name each other as the cause',
    findings: [
      build('symptom', 'Node n2', BY_N1),
      build('cause', 'Node n1', { causedBy: [{ code: adoptFindingCode('symptom') }] }),
    ],
    expected: ['warning symptom [Node n2] m', 'warning cause [Node n1] m'],
  },
  {
    name: 'does not extend an acknowledgement to another Node',
    findings: [build('a', 'Node n1', ACKNOWLEDGED), build('a', 'Node n2')],
    expected: ['acknowledged a [Node n1] m', 'warning a [Node n2] m'],
  },
]
for (const { name, findings, expected } of CASES) {
  test(`mergeFindings ${name}`, () => {
    const lines = mergeFindings(findings).map(
      ({ finding: { severity, acknowledgedBy, code, concerns, message } }) =>
        `${acknowledgedBy === undefined ? severity : 'acknowledged'} ${code} [${concerns?.join()}] ${message}`,
    )
    assert.deepEqual(lines, expected)
  })
}
