// A script step that runs until it is killed.

console.log('waiting')
setInterval(() => {}, 1000)
