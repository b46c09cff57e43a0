module.exports = {
  apps: [{ name: 'app', script: 'app.mjs', instances: 4, exec_mode: 'cluster', kill_timeout: 15_000 }],
}
