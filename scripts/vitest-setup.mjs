import { devNull } from 'node:os'
import { prepare } from './prepare.mjs'
import { shareS3Server } from './tools/s3-server.mjs'

/**
 * Tests run against `dist/`, so vitest builds before them, and before each time that it repeats them.
 *
 * @param {import('vitest/node').TestProject} project
 */
export default async function setup(project) {
  await prepare()
  project.onTestsRerun(prepare)
  // With it Node 20 reads all certificates at each start, which takes twice as long as the start itself. No test needs them.
  delete process.env['NODE_EXTRA_CA_CERTS']
  // No test may find the user's AWS account, or ask a cloud's metadata service for one.
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name]
  process.env['AWS_EC2_METADATA_DISABLED'] = 'true'
  process.env['AWS_SHARED_CREDENTIALS_FILE'] = process.env['AWS_CONFIG_FILE'] = devNull
  const server = await shareS3Server()
  process.env['WALRUS_TEST_S3'] = server.url
  return server.stop
}
