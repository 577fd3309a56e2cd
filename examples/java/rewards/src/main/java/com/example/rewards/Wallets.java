package com.example.rewards;

import org.springframework.data.jpa.repository.JpaRepository;

interface Wallets extends JpaRepository<Wallet, Wallet.Key> {}
