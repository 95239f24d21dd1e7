// SPDX-License-Identifier: Apache-2.0
/**
 * Runs `metallb check` on every code block of the tutorials, guides and concepts that contains one of our custom
 * resources, including the here-documents of shell blocks. Each block is checked alone, because a page may show
 * alternatives. An error is intended if the page also shows the headline that `metallb check` prints for it.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { runCheck } from '../../src/cli/check/main.ts'
import { splitSentences } from '../../src/lib/sentences.ts'
import { getNestedField, getNestedList } from '../../src/lib/unstructured.ts'
import { parseCodeBlocks } from '../framework/markdown-blocks.ts'
import { listRepoFiles, readRepoFile } from '../framework/repo-files.ts'

const OUR_API_VERSION = /^apiVersion: "?(?:\w+\.)?metallb\.io\//m
const HERE_DOCUMENT = /<<-? ?['"]?(\w+)['"]?.*\n([\s\S]*?)^\1$/gm
const MISSING_OBJECT_CODES: ReadonlySet<string> = new Set([
  'addressInNoPool',
  'memberMissing',
  'unknownBfdProfile',
  'unknownCommunity',
  'unknownPeer',
  'unknownPool',
  'unknownSecret',
])

const directory = mkdtempSync(join(tmpdir(), 'metallb-doc-manifests-'))
after(() => rmSync(directory, { recursive: true }))

function extractManifests(markdown: string): Readonly<{ line: number; text: string }>[] {
  return parseCodeBlocks(markdown)
    .flatMap(({ language, line, text }) =>
      language === 'yaml'
        ? [{ line, text }]
        : [...text.matchAll(HERE_DOCUMENT)].map(([, , body = '']) => ({ line, text: body })),
    )
    .filter(({ text }) => OUR_API_VERSION.test(text))
}

/** Returns the errors and unknown fields of a manifest. References to objects of other blocks are not errors. */
async function listErrors(manifest: string): Promise<string[]> {
  const file = join(directory, 'block.yaml')
  writeFileSync(file, manifest)
  const options = { output: 'json', strict: false, lbClass: [], podNetwork: [], serviceNetwork: [] } as const
  const { text } = await runCheck([file], options)
  return getNestedList(JSON.parse(text), 'problems').flatMap((problem) => {
    const [severity, code, message] = ['severity', 'code', 'message'].map((key) => String(getNestedField(problem, key)))
    const isError = severity === 'error' || code === 'unknownField'
    return isError && !MISSING_OBJECT_CODES.has(code ?? '') ? [`${splitSentences(message ?? '')[0]} [${code}]`] : []
  })
}

for (const page of listRepoFiles().filter((path) => /^docs\/(?:tutorials|guides|concepts)\/.*\.md$/.test(path))) {
  const markdown = readRepoFile(page)
  for (const { line, text } of extractManifests(markdown)) {
    test(`the manifest at ${page}:${line} passes metallb check`, async () => {
      const unintended = (await listErrors(text)).filter((error) => !markdown.includes(error))
      assert.deepEqual(unintended, [])
    })
  }
}

const POOL = 'apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: {name: a, namespace: metallb-system}\n'
const CASES = [
  { name: 'an invalid value', page: `\`\`\`yaml\n${POOL}spec: {addresses: [192.0.2.300/32]}\n\`\`\`\n` },
  {
    name: 'a misspelled field in an indented here-document',
    page: `\`\`\`sh\nkubectl apply -f - <<'EOF'\n${POOL}spec: {addresses: [192.0.2.0/28], autoAsign: false}\nEOF\n\`\`\`\n`.replaceAll(
      /^(?=.)/gm,
      '   ',
    ),
  },
]
for (const { name, page } of CASES) {
  test(`the check of the manifests in the documentation finds ${name}`, async () => {
    const [manifest] = extractManifests(page)
    assert.equal((await listErrors(manifest?.text ?? '')).length, 1)
  })
}
