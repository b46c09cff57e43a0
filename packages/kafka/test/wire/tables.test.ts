// Compares every version of our schema tables with the schemas in Kafka's own jar, which is downloaded rather than checked in.

import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { API_NAMES, APIS, layoutsOf } from '#kafka/wire/index.js'
import type { MessageLayout } from '#kafka/wire/table.js'
import { kafkaJars } from '../../../../scripts/tools/kafka-clients.mjs'
import { versionsOf } from '../support/client.js'

interface SchemaField {
  name: string
  type: string
  versions: string
  nullableVersions?: string
  default?: string | number | boolean
  tag?: number | string
  fields?: SchemaField[]
}

interface Schema {
  name: string
  apiKey: number
  validVersions: string
  flexibleVersions: string
  fields: SchemaField[]
  commonStructs?: SchemaField[]
}

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'walrus-kafka-schemas-'))
beforeAll(() => {
  const jars = kafkaJars()
  const jar = fs.readdirSync(jars).find((name) => /^kafka-clients-[\d.]+jar$/.test(name))!
  const { status, stderr } = spawnSync('jar', ['xf', path.join(jars, jar), 'common/message'], { cwd: folder })
  expect(status, `${stderr}`).toBe(0)
})
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }))

const schemaOf = (name: string): Schema =>
  JSON.parse(fs.readFileSync(path.join(folder, 'common/message', `${name}.json`), 'utf8').replace(/^\s*\/\/.*$/gm, ''))

function covers(range: string | undefined, version: number): boolean {
  const [min, max = min] = (range ?? 'none').replace('+', '-Infinity').split('-').map(Number)
  return version >= min && version <= max
}

/** Our names for fields that Kafka has renamed. Names are not on the wire. */
const RENAMED: Record<string, string> = { 'TxnOffsetCommitRequest.GenerationIdOrMemberEpoch': 'generationId' }

const nameOf = (schema: Schema, { name }: SchemaField): string =>
  RENAMED[`${schema.name}.${name}`] ?? name[0].toLowerCase() + name.slice(1)
const isScalar = (type: string): boolean => /^(bool|int\d+)$/.test(type)

function ours(layout: MessageLayout): object[] {
  return layout.fields
    .filter((field) => field.isPresent)
    .map((field) => ({
      name: field.name,
      type: (field.isArray ? '[]' : '') + field.kind,
      isNullable: field.isNullable,
      default: field.defaultNumber,
      tag: field.tag,
      fields: field.layout && ours(field.layout),
    }))
}

/** Describes the fields according to Kafka's schema, leaving out the tagged fields that `layout` lacks. */
function theirs(schema: Schema, fields: SchemaField[], version: number, layout: MessageLayout | undefined): object[] {
  const ourField = (field: SchemaField) => layout?.fields.find(({ name }) => name === nameOf(schema, field))
  return fields
    .filter((field) => covers(field.versions, version) && (field.tag === undefined || ourField(field) !== undefined))
    .map((field) => {
      const inner =
        field.fields ?? schema.commonStructs?.find(({ name }) => name === field.type.replace('[]', ''))?.fields
      return {
        name: nameOf(schema, field),
        type: inner === undefined ? field.type : field.type.replace(/\w+/, 'struct'),
        isNullable: covers(field.nullableVersions, version),
        default: isScalar(field.type) ? Number(`${field.default ?? 0}`.replace('true', '1').replace('false', '0')) : 0,
        tag: field.tag === undefined ? undefined : Number(field.tag),
        fields: inner && theirs(schema, inner, version, ourField(field)?.layout),
      }
    })
}

it.each(API_NAMES)("the table for %s matches Kafka's schemas", (name) => {
  for (const [side, schema] of [
    ['request', schemaOf(`${name}Request`)],
    ['response', schemaOf(`${name}Response`)],
  ] as const) {
    expect(APIS[name].key).toBe(schema.apiKey)
    for (const version of versionsOf(name)) {
      const layout = layoutsOf(name, version)[side]
      expect({ isValid: true, isFlexible: layout.isFlexible, fields: ours(layout) }, `${side} ${version}`).toEqual({
        isValid: covers(schema.validVersions, version),
        isFlexible: covers(schema.flexibleVersions, version),
        fields: theirs(schema, schema.fields, version, layout),
      })
    }
  }
})
