// PM2's configuration: three workers that share one port and one cache.

module.exports = {
  apps: [
    {
      name: "shop",
      script: "app.js",
      exec_mode: "cluster",
      instances: 3,
      // A reload stops an old worker only when its replacement has sent "ready". An embedded node can take
      // longer to join than the 3 s that PM2 waits by default.
      wait_ready: true,
      listen_timeout: 30_000,
      // A stopping embedded node may need up to 20 s to hand over its keys. PM2's default is 1.6 s.
      kill_timeout: 30_000,
    },
  ],
};
