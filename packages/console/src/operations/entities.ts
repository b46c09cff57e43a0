// Operations on entities and their reminders.

import type { ListedEntity } from '@walrus-log/actors'
import { showEntity, showReminder } from '../records/find.js'
import { DETAIL_LENGTH } from '../records/shown.js'
import * as z from '../schema.js'
import { operation, optionalText, optionalWhole, text, wholeUpTo } from './operation.js'

const ENTITY = { topic: text, key: text }

export const ENTITY_OPERATIONS = {
  entities: operation(
    {},
    { topic: text, prefix: optionalText, limit: optionalWhole },
    async ({ walrus, signal }, { topic, prefix, limit }) => {
      const entities: ListedEntity[] = []
      for await (const entity of (await walrus.storedEntities(topic)).list({ prefix, signal })) {
        if (entities.length === limit) return { entities, hasMore: true }
        entities.push(entity)
      }
      return { entities, hasMore: false }
    },
  ),
  entity: operation({}, ENTITY, async ({ walrus, signal }, { topic, key }) => {
    const entity = await (await walrus.storedEntities(topic)).get(key, { signal })
    return entity === undefined ? null : showEntity(topic, entity, DETAIL_LENGTH)
  }),
  reminders: operation(
    {},
    {
      topic: text,
      only: z.enum(['failing', 'overdue']).optional(),
      limit: wholeUpTo(1_000_000, 100),
    },
    async ({ walrus, signal }, { topic, ...options }) => {
      const { reminders, ...counts } = await (await walrus.storedEntities(topic)).reminders({ ...options, signal })
      return { ...counts, reminders: reminders.map((reminder) => showReminder(reminder)) }
    },
  ),
  runReminder: operation(
    { isAction: true },
    { ...ENTITY, name: text },
    async ({ walrus, signal }, { topic, key, name }) => ({
      isDue: await (await walrus.storedEntities(topic)).runReminder(key, name, { signal }),
    }),
  ),
  deleteEntity: operation({ isAction: true }, ENTITY, async ({ walrus, signal }, { topic, key }) => ({
    deleted: await (await walrus.storedEntities(topic)).delete(key, { signal }),
  })),
}
