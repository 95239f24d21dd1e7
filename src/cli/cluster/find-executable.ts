// SPDX-License-Identifier: Apache-2.0
import { accessSync, constants, statSync } from 'node:fs'
import { basename, delimiter, isAbsolute, join } from 'node:path'

const DEFAULT_WINDOWS_EXTENSIONS = '.com;.exe'

/**
 * Returns the path of the program that `command` names, or undefined. A name without a directory is searched for in
 * PATH. As in kubectl, a relative entry of PATH finds nothing, because the working directory is not trusted.
 */
export function findExecutable(command: string, env: NodeJS.ProcessEnv): string | undefined {
  const directories = (env['PATH'] ?? '').split(delimiter).filter((directory) => isAbsolute(directory))
  const paths = basename(command) === command ? directories.map((directory) => join(directory, command)) : [command]

  const extensions = process.platform === 'win32' ? (env['PATHEXT'] ?? DEFAULT_WINDOWS_EXTENSIONS).split(';') : []
  const candidates = paths.flatMap((path) => [...extensions.map((extension) => path + extension.toLowerCase()), path])
  return candidates.find(isExecutable)
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return statSync(path).isFile()
  } catch {
    return false
  }
}
