mod reach;
mod server;
mod url;
