import { execFileSync } from 'node:child_process'

/** Returns a function that runs Git in a test's own repository, and returns its output. */
export const gitIn =
  (directory: string, env: NodeJS.ProcessEnv) =>
  (...words: string[]): string =>
    execFileSync('git', ['-c', 'user.name=Test', '-c', 'user.email=test@example.org', ...words], {
      cwd: directory,
      env,
      encoding: 'utf8',
      stdio: 'pipe',
    }).trim()
