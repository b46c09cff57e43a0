// Counts the calls to a build's functions in this thread, with V8's coverage.

import { Session } from 'node:inspector/promises'

/**
 * Call this before the build is imported. The result returns the number of calls since it was last called.
 *
 * @param {string} buildUrl
 */
export async function startCountingCalls(buildUrl) {
  const session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  await session.post('Profiler.startPreciseCoverage', { callCount: true })
  const scriptsUrl = new URL('.', import.meta.url).href
  return async () => {
    const { result } = await session.post('Profiler.takePreciseCoverage')
    const own = result.filter(({ url }) => url.startsWith(`${buildUrl}/`) && !url.startsWith(scriptsUrl))
    return own.flatMap(({ functions }) => functions).reduce((sum, { ranges }) => sum + ranges[0].count, 0)
  }
}
