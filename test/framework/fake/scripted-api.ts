// SPDX-License-Identifier: Apache-2.0
/** Fake Kubernetes API client with scripted responses, for testing how callers handle them. */
import { type KubeApi, KubeError, type KubeErrorCode, type KubeRequest } from '../../../src/kube/api.ts'

const STATUS: Readonly<Partial<Record<KubeErrorCode, number>>> = {
  notFound: 404,
  alreadyExists: 409,
  conflict: 409,
  throttled: 429,
  forbidden: 403,
  invalid: 422,
  unavailable: 503,
}

export class ScriptedKubeApi implements KubeApi {
  readonly requests: KubeRequest[] = []
  /** Responses to the next requests, in order. Once they run out, the response is `{}`. */
  readonly responses: (KubeError | object)[] = []

  request(request: KubeRequest): Promise<unknown> {
    this.requests.push(request)
    const response = this.responses.shift() ?? {}
    return response instanceof KubeError ? Promise.reject(response) : Promise.resolve(response)
  }

  async *stream(): AsyncGenerator<Buffer> {}

  close(): void {}
}

/** Creates an API error like those that the real client throws. */
export function createApiError(code: KubeErrorCode, retryAfterMs: number | null = null): KubeError {
  return new KubeError({ code, status: STATUS[code] ?? 0, retryAfterMs }, code)
}
