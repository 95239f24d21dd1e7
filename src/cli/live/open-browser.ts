// SPDX-License-Identifier: Apache-2.0
/** Opens a secret URL in the user's browser on Linux, macOS and Windows. */
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'

/** A local page that redirects to a URL, and that only this user can read. */
export type RedirectFile = Readonly<{ path: string; remove(): void }>

/** Returns the program and arguments that open a file without a shell, or null if there is no desktop. */
export function getBrowserCommand(
  platform: NodeJS.Platform,
  env: NodeJS.ProcessEnv,
): readonly [string, ...string[]] | null {
  if (platform === 'darwin') return ['open']
  if (platform === 'win32') return ['rundll32', 'url.dll,FileProtocolHandler']
  return env['DISPLAY'] || env['WAYLAND_DISPLAY'] ? ['xdg-open'] : null
}

/**
 * Writes a page that redirects to `url`, or returns null if that fails. The page goes into a private subdirectory of
 * the home directory, because a browser from a Snap package can read neither /tmp nor hidden files.
 */
function writeRedirectFile(url: string): RedirectFile | null {
  try {
    const directory = mkdtempSync(join(homedir(), 'metallb-ui-'))
    const path = join(directory, 'open.html')
    writeFileSync(path, `<!doctype html><meta http-equiv="refresh" content="0; url=${url}">`, { mode: 0o600 })
    return { path, remove: () => rmSync(directory, { recursive: true, force: true }) }
  } catch {
    return null
  }
}

/**
 * Opens a URL if possible. Every user can read a browser's command line, so the browser gets a redirect file instead
 * of the URL. The caller removes the returned file. Failures are ignored, because the caller has printed the URL.
 */
export function openBrowser(url: string): RedirectFile | null {
  const [program, ...args] = getBrowserCommand(process.platform, process.env) ?? []
  if (program === undefined) return null

  const file = writeRedirectFile(url)
  if (!file) return null

  // The browser gets its own process group, so that Ctrl-C does not close it.
  spawn(program, [...args, file.path], { stdio: 'ignore', detached: true })
    .on('error', () => {})
    .unref()
  return file
}
