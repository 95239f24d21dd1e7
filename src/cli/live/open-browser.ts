// SPDX-License-Identifier: Apache-2.0
/** Opens a URL in the user's browser on Linux, macOS and Windows. */
import { spawn } from 'node:child_process'

/** Returns the program and arguments that open a URL without a shell, or null if there is no desktop. */
export function getBrowserCommand(
  url: string,
  platform: NodeJS.Platform,
  env: NodeJS.ProcessEnv,
): readonly [string, ...string[]] | null {
  if (platform === 'darwin') return ['open', url]
  if (platform === 'win32') return ['rundll32', 'url.dll,FileProtocolHandler', url]
  return env['DISPLAY'] || env['WAYLAND_DISPLAY'] ? ['xdg-open', url] : null
}

/** Opens a URL if possible. Failures are ignored, because the caller has printed the URL. */
export function openBrowser(url: string): void {
  const [program, ...args] = getBrowserCommand(url, process.platform, process.env) ?? []
  if (program === undefined) return

  // The browser gets its own process group, so that Ctrl-C does not close it.
  spawn(program, args, { stdio: 'ignore', detached: true })
    .on('error', () => {})
    .unref()
}
