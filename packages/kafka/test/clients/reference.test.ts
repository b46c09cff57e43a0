import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { API_NAMES, APIS } from '#kafka/wire/index.js'
import { KafkaClient } from '../support/client.js'
import { atSuiteEnd, embeddedHost } from './hosts.js'

const host = embeddedHost(atSuiteEnd())

it('the README lists exactly the APIs and versions that a listener announces', async () => {
  const client = KafkaClient.to(Number((await host.server()).address.split(':')[1]))
  const { apiKeys } = await client.send('ApiVersions').finally(() => client.close())
  const announced = apiKeys.map(({ apiKey, minVersion, maxVersion }) => {
    const name = API_NAMES.find((known) => APIS[known].key === apiKey)
    return `| ${name} | ${apiKey} | ${minVersion}-${maxVersion} |`
  })
  const page = readFileSync(new URL('../../src/README.md', import.meta.url), 'utf8')
  expect(page.match(/^\| \w+ \| \d+ \| [\d-]+ \|/gm)).toEqual(announced)
})
