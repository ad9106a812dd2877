// PM2's configuration: three workers that share one port and one cache.

module.exports = {
  apps: [
    {
      name: "shop",
      script: "app.js",
      exec_mode: "cluster",
      instances: 3,
      // A reload stops an old worker only when its replacement has sent "ready". A new node can take
      // longer to join than the 3 s that PM2 waits by default.
      wait_ready: true,
      listen_timeout: 30_000,
      // In a container, the last worker must outlast the handover of up to 20 s. PM2's default is 1.6 s.
      kill_timeout: 30_000,
    },
  ],
};
