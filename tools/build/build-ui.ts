// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the web UI as one HTML file with inline script and style. Its Content Security Policy allows only this script
 * and this style, by their hashes, and only same-origin connections.
 */
import { createHash } from 'node:crypto'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { build } from 'esbuild'

const ROOT = join(import.meta.dirname, '../..')
const SOURCES = join(ROOT, 'src/ui')

/**
 * Writes the web UI's HTML file to the location used when running from a checkout, and returns its path. Throws esbuild
 * and file system errors.
 */
export async function buildWebUi(): Promise<string> {
  const path = join(ROOT, 'build/page.html')
  const [script, style] = await Promise.all([bundleAsset('main.ts'), bundleAsset('style.css')])

  const policy = [
    "default-src 'none'",
    `script-src '${computeCspHash(script)}'`,
    `style-src '${computeCspHash(style)}'`,
    "connect-src 'self'",
    'img-src data:',
    "base-uri 'none'",
    "form-action 'none'",
  ].join('; ')

  const template = await readFile(join(SOURCES, 'page.html'), 'utf8')
  const parts: Readonly<Record<string, string>> = { policy, script, style }
  const html = template.replaceAll(/\{(policy|script|style)\}/g, (_, name: string) => parts[name] ?? '')

  await mkdir(dirname(path), { recursive: true })
  await writeFile(path, html)
  return path
}

async function bundleAsset(file: string): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [join(SOURCES, file)],
    bundle: true,
    minify: true,
    write: false,
    format: 'esm',
    target: ['chrome123', 'firefox120', 'safari17.5'],
    legalComments: 'none',
    logLevel: 'warning',
  })

  const text = outputFiles[0]?.text.trim() ?? ''
  if (/<\/(?:script|style)|<!--/i.test(text)) {
    throw new Error(
      `${file}: cannot be inlined in HTML, because it contains a closing script or style tag, or an HTML comment`,
    )
  }

  return text
}

function computeCspHash(text: string): string {
  return `sha256-${createHash('sha256').update(text).digest('base64')}`
}

if (import.meta.main) await buildWebUi()
