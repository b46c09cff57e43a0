// A consumer that runs in the application for `walrus read --group`. It returns only offsets, and the command reads the records itself.

import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import type { Consumer } from '@walrus-log/actors'
import { WalrusError } from '@walrus-log/core'
import * as z from '../schema.js'
import { existingTopic, operation, optionalWhole, text, time, whole } from './operation.js'

const FOR_COMMANDS = { isAction: true, isForCommands: true } as const

const consumers = new Map<string, Consumer<unknown>>()

function consumerOf(id: string): Consumer<unknown> {
  const consumer = consumers.get(id)
  if (consumer === undefined)
    throw new WalrusError('CLOSED', "the application has closed this command's consumer; run it again")
  return consumer
}

export const CONSUMER_OPERATIONS = {
  /** Opens a consumer, and reports its id as progress. The consumer lives as long as this call, so it closes when the command exits. */
  holdConsumer: operation(
    FOR_COMMANDS,
    {
      topic: text,
      group: text,
      from: z
        .union([z.enum(['start', 'end']), whole, time])
        .optional()
        .describe("'start', 'end', an offset or a time"),
      to: z.union([whole, time]).optional().describe('an offset or a time'),
      every: optionalWhole,
    },
    async ({ walrus, signal, progress }, { topic, group, from, to, every }) => {
      const checkpoint = every === undefined ? 'each' : { every }
      const consumer = (await existingTopic(walrus, topic)).consumer(group, {
        from,
        to,
        checkpoint,
        follow: false,
        name: 'walrus read',
      })
      const id = randomUUID()
      consumers.set(id, consumer)
      progress(id, true)
      if (!signal.aborted) await once(signal, 'abort')
      consumers.delete(id)
      await consumer.close()
      return null
    },
  ),
  /** As with `consumer.read`, each call marks the previously returned records as handled. */
  nextOffsets: operation(FOR_COMMANDS, { id: text, max: whole }, async (_context, { id, max }) =>
    (await consumerOf(id).read(max)).map(({ partition, offset }) => ({ partition, offset })),
  ),
  closeConsumer: operation(FOR_COMMANDS, { id: text, commits: z.boolean() }, async (_context, { id, commits }) => {
    if (commits) await consumerOf(id).commit()
    await consumerOf(id).close()
    return null
  }),
}
