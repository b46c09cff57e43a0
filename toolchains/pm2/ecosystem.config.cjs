module.exports = { apps: [{ name: 'app', script: 'app.mjs', instances: 1, kill_timeout: 15_000 }] }
