import { withinDeadline } from '../../runtime/deadline.js'
import { findSdk } from '../../runtime/tracing/open-telemetry.js'

/** The longest that a thread or a child process waits for its spans to be exported before it exits. The exporter may be unable to reach its collector. */
export const FLUSH_MS_MAX = 2_000

/** Flushes this thread's OpenTelemetry SDK, which may still hold spans that the application cannot flush. The SDK reports its own failures. */
export async function flushSpans(): Promise<void> {
  const provider = findSdk()?.trace.getDelegate?.()
  if (provider?.forceFlush !== undefined) await withinDeadline(Promise.resolve(provider.forceFlush()), FLUSH_MS_MAX)
}
