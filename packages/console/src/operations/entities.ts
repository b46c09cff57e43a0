// Operations on entities and their reminders.

import type { ListedEntity } from '@walrus-log/actors'
import { type ShownReminder, showEntity, showReminder } from '../records/find.js'
import { DETAIL_LENGTH, LIST_LENGTH_MAX } from '../records/shown.js'
import * as z from '../schema.js'
import { operation, optionalText, optionalWhole, text, wholeUpTo } from './operation.js'

/** These lists have no values to cut, so they end instead, after about half a million short rows. */
const ROWS_LENGTH_MAX = 4 * LIST_LENGTH_MAX
/** What an entity's row takes beside its key. */
const ROW_LENGTH = 100
const ENTITY = { topic: text, key: text }

export const ENTITY_OPERATIONS = {
  entities: operation(
    {},
    { topic: text, prefix: optionalText, limit: optionalWhole },
    async ({ walrus, signal }, { topic, prefix, limit }) => {
      const entities: ListedEntity[] = []
      let left = ROWS_LENGTH_MAX
      for await (const entity of (await walrus.storedEntities(topic)).list({ prefix, signal })) {
        if (entities.length === limit || left < 0) return { entities, hasMore: true }
        left -= entity.key.length + ROW_LENGTH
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
      const shown: (ShownReminder & { key: string })[] = []
      for (let left = ROWS_LENGTH_MAX; shown.length < reminders.length && left >= 0;) {
        const reminder = showReminder(reminders[shown.length])
        left -= JSON.stringify(reminder).length
        shown.push(reminder)
      }
      return { ...counts, reminders: shown }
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
