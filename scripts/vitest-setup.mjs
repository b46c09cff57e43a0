import { devNull } from 'node:os'
import { prepare } from './prepare.mjs'
import { shareS3Server } from './tools/s3-server.mjs'

/**
 * Tests run against `dist/`, so build before the first run and before each rerun.
 *
 * @param {import('vitest/node').TestProject} project
 */
export default async function setup(project) {
  // A test that reads the published types builds them itself. The long tiers do so first, so that no test waits for them.
  await prepare({ withTypes: !['', 'quick'].includes(process.env['WALRUS_TEST_TIER'] ?? '') })
  project.onTestsRerun(() => prepare())
  // No test may use the user's AWS credentials, or request any from a cloud metadata service.
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name]
  process.env['AWS_EC2_METADATA_DISABLED'] = 'true'
  process.env['AWS_SHARED_CREDENTIALS_FILE'] = process.env['AWS_CONFIG_FILE'] = devNull
  const server = await shareS3Server()
  process.env['WALRUS_TEST_S3'] = server.url
  // The server takes about 20 s to start, so a tier that needs it starts it now. A failure is reported to the tests that use it.
  if (['full', 'deep'].includes(process.env['WALRUS_TEST_TIER'] ?? '')) fetch(server.url).catch(() => {})
  return server.stop
}
