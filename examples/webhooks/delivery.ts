import type { Message } from './inbox.ts'
import type { Attempt, Topics } from './topics.ts'

export interface Subscriber {
  name: string
  url: string
}

/** The delays between attempts, as multiples of the first delay. */
const PAUSES = [1, 4, 16, 64, 256]
const ANSWER_MS_MAX = 10_000

/**
 * Delivers all messages to one subscriber, in order, until the signal aborts. Each subscriber has its own consumer group, so it never waits
 * for another subscriber, and resumes at its first undelivered message after a restart.
 */
export async function deliverAll(
  { messages, deadLetters, attempts }: Topics,
  subscriber: Subscriber,
  pauseMs: number,
  signal: AbortSignal,
): Promise<void> {
  const shown = attempts.producer()
  await messages.consumer(subscriber.name, { signal }).each(
    async ({ value: message }, { attempt }) => {
      const { id, type } = message
      const reason = await post(subscriber.url, message)
      const outcome: Attempt['outcome'] =
        reason === undefined ? 'delivered' : attempt > PAUSES.length ? 'given up' : 'failed'
      const entry = { at: new Date().toISOString(), id, type, subscriber: subscriber.name, attempt, outcome, reason }
      while (!shown.send(entry)) await shown.ready()
      if (reason !== undefined) throw new Error(reason)
    },
    { order: 'partition', retryMs: PAUSES.map((times) => times * pauseMs), deadLetters: deadLetters.name },
  )
}

/** Returns why the delivery failed, or undefined on success. */
async function post(url: string, message: Message): Promise<string | undefined> {
  try {
    const response = await fetch(url, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'webhook-id': message.id },
      body: JSON.stringify(message),
      redirect: 'manual',
      signal: AbortSignal.timeout(ANSWER_MS_MAX),
    })
    await response.body?.cancel()
    return response.ok ? undefined : `answered ${response.status}`
  } catch (error) {
    const { cause, message: text } = error as Error
    return cause instanceof Error && cause.message !== '' ? cause.message : text
  }
}
