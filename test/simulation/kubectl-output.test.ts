// SPDX-License-Identifier: Apache-2.0
/**
 * Tests `kubectl metallb` against forged API responses: no untrusted text may become a command, a fake output line or a
 * terminal control sequence. kubectl is a stub, so that each of its replies can be forged; the cluster tests use the
 * real one.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { createScratchDirectory } from '../framework/apiserver/scratch-directory.ts'

const PLUGIN = join(import.meta.dirname, '../../bin/kubectl-metallb')
const SHELLS = ['sh', 'bash']
/**
 * Terminal injection payload: set-title and clear-screen sequences through ESC and U+009B, an invalid UTF-8 byte, a
 * carriage return, a backspace, and a right-to-left override.
 */
const TERMINAL_INJECTION = '\\033]0;OWNED\\007\\033[2J\\302\\2332J\\2332J\\r\\b\\342\\200\\256\\033[8m'
const CONTROL_CHARACTER = /[^\n\t\P{Cc}]|[\p{Cf}\ufffd]/u
/** Replies of the kubectl stub for all calls that a case does not forge, by argument pattern. */
const DEFAULT_REPLIES: Readonly<Record<string, string>> = {
  'get lease': 'controller-1_uid_x',
  'get node ': '',
  'get configurationstates': 'node n1 is drained',
  servicel2statuses: 'layer2 d/a n1\\n',
  'get service .*ingress': '192.0.2.1:80',
  'get pods': 'speaker-2 n2\\n',
  'status.cluster}|': 'default|a||192.0.2.1||',
  'status.cluster}': 'a',
  'status.traffic}|': 'a|2|b|a serves; b is on standby',
  'get deployments,': 'Deployment/shop=2 app=shop\\n',
  'go-template.*spec.selector': ' app=shop\\n',
  'get service .*spec.ports': '80',
}

function runPlugin(shell: string, args: readonly string[], forged: Readonly<Record<string, string>>) {
  const directory = createScratchDirectory('kubectl-output')
  const replies = [...Object.entries(forged), ...Object.entries(DEFAULT_REPLIES)].map(([calls, reply]) => {
    const printCommand = reply.startsWith('!') ? `printf '${reply.slice(1)}\\n' >&2; exit 1` : `printf -- '${reply}'`
    return `if expr " $*" : '.*${calls}' >/dev/null; then ${printCommand}; exit; fi\n`
  })
  const scripts = {
    kubectl: `#!/bin/sh\nprintf '%s\\n' "$*" >>${directory}/asked\n${replies.join('')}`,
    curl: '#!/bin/sh\nprintf 200\n',
    sleep: '#!/bin/sh\n',
  }
  for (const [name, script] of Object.entries(scripts)) writeFileSync(join(directory, name), script, { mode: 0o755 })
  const env = { ...process.env, PATH: `${directory}:${process.env['PATH']}` }
  const { status, stdout, stderr } = spawnSync(shell, [PLUGIN, ...args], { env, encoding: 'utf8', timeout: 100_000 })
  return { status, stdout, stderr, calls: readFileSync(join(directory, 'asked'), { encoding: 'utf8', flag: 'a+' }) }
}

/**
 * Case name, arguments, forged replies, the exit status, the expected output, and a pattern of kubectl calls that must
 * not happen.
 */
type InjectionCase = Readonly<{
  name: string
  args: readonly string[]
  forged: Readonly<Record<string, string>>
  expected: number
  printed: RegExp
  forbidden?: RegExp
}>
const CASES: readonly InjectionCase[] = [
  {
    name: 'kubectl metallb strips control sequences from an API server error',
    args: ['undrain', 'n1'],
    forged: { annotate: `!no${TERMINAL_INJECTION}pe` },
    expected: 2,
    printed: /^no.*pe\n$/,
  },
  {
    name: 'kubectl metallb fleet status sanitizes the stored statuses that it shows if no fleet controller responds',
    args: ['fleet', 'status'],
    forged: { exec: '!no answer within 5 s', 'get globalservices': `UPDATED\\n5m${TERMINAL_INJECTION}\\n` },
    expected: 1,
    printed: /no answer within 5 s\n.*UPDATED is their age:\nUPDATED\n5m/,
  },
  {
    name: "kubectl metallb strips control sequences from a Pod's output",
    args: ['status'],
    forged: { exec: `a${TERMINAL_INJECTION}b\\n\\033[31mred\\033[39m\\n` },
    expected: 0,
    printed: /^a.*b\n\[31mred\[39m\n$/,
  },
  {
    name: 'kubectl metallb strips control sequences from a node name argument',
    args: ['drain', '\u001b[2J'],
    forged: {},
    expected: 2,
    printed: /^kubectl metallb: .*\n$/,
  },
  {
    name: 'kubectl metallb logs strips control sequences from a log line',
    args: ['logs', 'x'],
    forged: { logs: `[pod/s/s] {"ts":"T","level":"info","msg":"${TERMINAL_INJECTION}","a":"x"}\\n` },
    expected: 0,
    printed: /^T s /,
  },
  {
    name: 'kubectl metallb fleet drain does not let a status message forge an output line',
    args: ['fleet', 'drain', 'a'],
    forged: { 'get globalservices.*message': `d/a\\ta\\t"a serves${TERMINAL_INJECTION}\\\\nmoved  d/b: b"\\n` },
    expected: 1,
    printed: /^stays {2}d\/a: a serves[^\n]*\n$/,
  },
  {
    name: 'kubectl metallb fleet failover-test does not let a status message forge an output line',
    args: ['fleet', 'failover-test', 'shop'],
    forged: { 'status.traffic}|': 'b|2||b serves\\npassed: others took over' },
    expected: 2,
    printed: /^kubectl metallb: [^\n]*passed: others took over\n$/,
  },
  {
    name: 'kubectl metallb rejects a GlobalService name that looks like a flag',
    args: ['fleet', 'failover-test', 'd/-A'],
    forged: {},
    expected: 2,
    printed: /GlobalService is refused/,
    forbidden: /./,
  },
  {
    name: 'kubectl metallb rejects a node name that looks like a flag',
    args: ['undrain', '--all'],
    forged: {},
    expected: 2,
    printed: /name of the node is refused/,
    forbidden: /./,
  },
  {
    name: 'kubectl metallb rejects a Pod name from the Lease that looks like a flag',
    args: ['status'],
    forged: { 'get lease': '--kubeconfig=/x' },
    expected: 2,
    printed: /Pod is refused/,
    forbidden: /^exec/m,
  },
  {
    name: 'kubectl metallb rejects a Deployment name that contains a shell command',
    args: ['fleet', 'failover-test', 'shop'],
    forged: { 'get deployments,': 'Deployment/shop;id=2 app=shop\\n' },
    expected: 2,
    printed: /name of a Deployment or StatefulSet is refused/,
    forbidden: /^scale/m,
  },
  {
    name: 'kubectl metallb rejects a hostname that contains URL or glob syntax',
    args: ['fleet', 'failover-test', 'shop'],
    forged: { 'status.cluster}|': 'default|a|||{x,y}.example/?|' },
    expected: 2,
    printed: /address or name of default\/shop is refused/,
  },
]

for (const { name, args, forged, expected, printed, forbidden } of CASES) {
  test(name, () => {
    for (const shell of SHELLS) {
      const { status, stdout, stderr, calls } = runPlugin(shell, args, forged)
      assert.match(stdout + stderr, printed)
      assert.doesNotMatch(stdout + stderr, CONTROL_CHARACTER)
      assert.equal(status, expected)
      if (forbidden) assert.doesNotMatch(calls, forbidden)
    }
  })
}

test('kubectl metallb fleet drain reports a GlobalService as lost if no cluster serves it afterwards', () => {
  // Cluster a serves only in the first query, which precedes the annotation.
  const traffic = `'"$(grep -q annotate "\${0%/*}/asked" || echo a)"'`
  const forged = { 'get globalservices.*message': `d/a\\t${traffic}\\t"no cluster serves"\\n` }
  const { status, stdout } = runPlugin('sh', ['fleet', 'drain', 'a'], forged)
  assert.deepEqual([status, stdout], [1, 'lost   d/a: no cluster serves\n'])
})
