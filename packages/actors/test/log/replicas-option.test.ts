import fs from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import { defineJournaledActor } from '#actors/index.js'
import { newName, suiteLog } from '../suite-log.js'

const logOf = suiteLog()
const REFUSED = { code: 'INVALID_ARGUMENT', field: 'replicas' }

const counter = defineJournaledActor<object, number, number>({ initial: 0, apply: (sum) => sum, commands: () => ({}) })

const configOf = async (name: string) => (await logOf().topics()).find((config) => config.name === name)

function storedConfig(name: string): object {
  return JSON.parse(fs.readFileSync(path.join(logOf().directory, name, 'topic.json'), 'utf8'))
}

test('replicas is accepted by topic(), alter() and entities(), and stored as "copies"', async () => {
  const options = { replicas: 2 }
  const created = await logOf().topic(newName(), options)
  const altered = await logOf().topic(newName(), { replicas: 1 })
  const entities = await logOf().entities(counter, { topic: newName(), partitions: 1, ...options })
  expect([created.config, await altered.alter(options), altered.config]).toMatchObject([options, options, options])
  for (const name of [created.name, altered.name, entities.topic, `${entities.topic}.states`]) {
    expect(await configOf(name)).toMatchObject(options)
    expect(storedConfig(name)).toHaveProperty('copies', 2)
    expect(storedConfig(name)).not.toHaveProperty('replicas')
  }
})

test('an invalid number of replicas is refused, and changes nothing', async () => {
  const options = { replicas: 0 }
  const name = newName()
  await expect(logOf().topic(name, options)).rejects.toMatchObject(REFUSED)
  await expect(logOf().entities(counter, { topic: name, ...options })).rejects.toMatchObject(REFUSED)
  expect(await configOf(name)).toBeUndefined()
  const topic = await logOf().topic(name)
  await expect(topic.alter(options)).rejects.toMatchObject(REFUSED)
  expect(await configOf(name)).not.toHaveProperty('replicas')
})

test("a topic's config can be spread into new options that override its replicas", async () => {
  const { name: _name, createdAt: _createdAt, ...settings } = (await logOf().topic(newName(), { replicas: 3 })).config
  expect((await logOf().topic(newName(), { ...settings, replicas: 2 })).config.replicas).toBe(2)
})
