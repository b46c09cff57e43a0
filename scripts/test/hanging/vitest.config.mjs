export default {
  test: {
    include: ['scripts/test/hanging/fixture.ts'],
    setupFiles: 'scripts/vitest-globals.mjs',
    testTimeout: 600_000,
    hookTimeout: 600_000,
  },
}
